"""A queued Func beside River: a worker and a client in Go (tandemgo/main.go), and a registrar on PostgreSQL.

Worker and client are separate processes, as for River. Both use service.Main with its defaults, without tokens or TLS.
The worker runs two jobs at once. These options may follow the name, as in tandem_func-disk-wide:

disk: the registrar has a state directory instead of PostgreSQL.
wide: 100 jobs at once.
prefetch: the endpoint asks for prefetch.
retry: runs have a lease and are retried when they are lost, as River's are.
"""

import os

import go_client
import on_tandem
import on_tandem_go


class System(on_tandem_go.System):
    def start(self) -> None:
        store = ["--state-dir", "state"] if "disk" in self.options else ["--database", self.start_database()]
        self.spawn([on_tandem.TANDEM, "registrar", "start", *store], 4222)
        os.environ["TANDEM_CLUSTER"] = "nats://127.0.0.1:4222"
        self.spawn(["env", "TANDEM_NAME=worker", on_tandem_go.PROGRAM, "serve", *self.options])
        self.spawn(["env", "TANDEM_NAME=client", on_tandem_go.PROGRAM, "queue"], go_client.PORT)
