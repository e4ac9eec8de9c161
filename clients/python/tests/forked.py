"""An app whose workers are forked."""

import os
import random

import numpy.random
import pandas

import tandem

app = tandem.App("forked", workers=1, fork=True, recycle={"jobs": 1})

IMPORTER = os.getpid()
numpy.random.seed(1)
random.seed(1)


def _about() -> tuple[int, int, float, float, str]:
    square = numpy.ones((300, 300))  # This takes the threads of OpenBLAS.
    assert pandas.DataFrame(square @ square)[0].sum() == 90000
    return IMPORTER, os.getpid(), random.random(), float(numpy.random.random()), tandem.new_id()


@app.function
async def about() -> tuple[int, int, float, float, str]:
    return _about()


@app.function
def ask_key(key: str) -> str:
    return Key.of(key).name.remote()


@app.entity
class Key(tandem.Entity):
    def about(self) -> tuple[int, int, float, float, str]:
        return _about()

    def name(self) -> str:
        return tandem.current_entity().key
