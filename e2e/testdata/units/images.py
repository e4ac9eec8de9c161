"""The app of app.sh."""

import os
import subprocess
from pathlib import Path

import tandem

app = tandem.App("images", workers=1)


@app.function
def shell(script: str) -> str:
    return subprocess.run(["sh", "-ec", script], check=True, capture_output=True, text=True).stdout


# Libraries write into the home while they are imported. The node imports the app, too, and with no more rights.
(Path.home() / "model").write_text("weights")
assert not os.path.exists("/var/lib/tandem/join/keys/node") or os.environ.get("TANDEM_HIDE_KEYS") == "false"
assert "CapPrm:\t0000000000000000" in Path("/proc/self/status").read_text()
