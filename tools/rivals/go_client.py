"""What the systems in Go have in common: PostgreSQL as for tandem-postgres, and a client in Go.

Each thread that queues has a connection to that client. It sends a byte, and gets it back when the job is on disk.
"""

import socket
import threading
from typing import Any

import on_tandem
import system

PORT = 7000


class System(system.Base):
    has_workers = False  # They cannot be asked for their process ids.

    def start_database(self) -> str:
        """Starts PostgreSQL as one of this system's servers, and returns its URL."""
        owner = on_tandem.System("tandem-postgres", "postgres")
        owner.servers = self.servers
        return owner.start_store()[1]

    def connect(self) -> None:
        self.threads = threading.local()

    def call(self, function: str, arg: Any) -> Any:
        """Queues the first job and waits for its success. The client knows one job, so the arguments are ignored."""
        self.enqueue()
        system.until(lambda: self.count_all_successes() == 1)

    def enqueue(self) -> None:
        if not hasattr(self.threads, "client"):
            self.threads.client = socket.create_connection(("127.0.0.1", PORT))
        self.threads.client.sendall(b"q")
        assert self.threads.client.recv(1) == b"q"

    def count_successes(self) -> int:
        return self.count_all_successes() - 1

    def count_all_successes(self) -> int:
        """Returns how many jobs have succeeded, including the one that call has queued."""
        raise NotImplementedError
