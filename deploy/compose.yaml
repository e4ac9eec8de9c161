# A registrar and three nodes on this machine. Create the keys once, then start the cluster:
#
#   docker compose -f deploy/compose.yaml run --rm keys
#   docker compose -f deploy/compose.yaml up
#
# The dashboard is at https://127.0.0.1:8400, and the gateways of the nodes are at ports 8080 to 8082.
# Their certificate authority is /keys/ca.crt in the containers.
name: tandem

x-tandem: &tandem
  image: tandem:0.8.0
  build: ..
  restart: unless-stopped
  user: "0:0" # Root owns the volume of keys. The process has none of the other rights of root.
  read_only: true
  tmpfs: [/tmp]
  environment: {TANDEM_CLUSTER: "nats://registrar:4222", TANDEM_KEYS: /keys}
  volumes: ["keys:/keys"]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

services:
  keys:
    <<: *tandem
    command: [registrar, keys, new, /keys]
    restart: "no"
    profiles: [setup]

  registrar:
    <<: *tandem
    command:
      - registrar
      - serve
      - --name=registrar
      - --http=:8400
      - --nats-listen=:4222
      - --gossip=:7946
      - --ring=:7947
      - --state-dir=/state
      - --dashboard-url=https://127.0.0.1:8400
    volumes: ["keys:/keys", "state:/state"]
    ports: ["127.0.0.1:8400:8400"]
    healthcheck: {test: [CMD, registrar, status, --require-fresh], interval: 2s, retries: 15} # A full disk does not fail it.

  node:
    <<: *tandem
    depends_on: {registrar: {condition: service_healthy}}
    command:
      - node
      - run
      - --http=:8080
      - --ring=:7947
      - --actor=echo
      - --state-dir=/state
    volumes: ["keys:/keys", /state] # Each replica gets its own volume, in which it notes its runs.
    # cap_add: [SETUID, SETGID, KILL] # For pools with a user.
    deploy: {replicas: 3}
    ports: ["127.0.0.1:8080-8082:8080"]
    stop_grace_period: 46s # --drain-grace, plus twice limits.cancel_grace or the longest ladder of a pool, plus 10 seconds.

volumes:
  keys:
  state: # The history of runs and cancels.
