"""The handler of TestEnds for Python and Django. ends_go_test.go explains its argument."""

import os
import signal
import sys
import time

import tandem


def react(cause, reaction, prefix):
    signals, stop = [], None
    if cause == "signal":
        signal.signal(signal.SIGTERM, signal.SIG_IGN if reaction == "ignore" else lambda *_: signals.append(True))
    try:
        with open(prefix + ".pid", "w") as file:
            file.write(f"{os.getpid()}\n")
        while cause != "none" and not signals and not os.path.exists(prefix + ".signaled"):
            time.sleep(0.05)
    except tandem.worker.Canceled as error:
        stop = error
    if reaction == "cause" and cause != "none":
        raise stop or InterruptedError("got SIGTERM")
    if reaction == "error":
        raise OSError("disk on fire")
    if reaction == "panic":
        os.kill(os.getpid(), signal.SIGKILL)
    if reaction in ("exit0", "exit1"):
        sys.exit(int(reaction[-1]))
    while reaction == "ignore" and stop:
        try:
            time.sleep(600)
        except BaseException:
            pass
    return object() if reaction == "unsendable" else 1
