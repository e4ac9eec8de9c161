apiVersion: v2
name: tandem
description: A distributed actor cluster for Go. Registrars with an embedded NATS, and nodes that carry actors.
type: application
version: 0.8.0
appVersion: "0.8.0"
kubeVersion: ">=1.30.0-0" # for preStop.sleep
home: https://github.com/tandem-actors/tandem
sources:
  - https://github.com/tandem-actors/tandem
keywords: [actors, cluster, nats, cancellation, opentelemetry]
annotations:
  # The number of the protocol between Tandem's processes, and the first release that has it.
  tandem-protocol: "5"
  tandem-protocol-since: "0.8.0"
