import os

import handlers
import tandem

app = tandem.App(os.environ["POOL"], workers=8, fork=True, start_timeout="3m")


@app.function
def react(cause: str, reaction: str, prefix: str):
    return handlers.react(cause, reaction, prefix)
