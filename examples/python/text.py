"""The worker that the examples of docs/python.md call."""

import asyncio
import hashlib

import tandem
from tandem import worker


def count(job, text):
    if not isinstance(text, str):
        raise worker.BadRequest("want a text")
    return len(text.split())


def checksum(job, data: bytes):
    return hashlib.sha256(data).hexdigest()[:8]


async def generate(job, arg):
    for word in arg["prompt"].split():
        yield word
        await asyncio.sleep(arg.get("pause", 0.01))


async def shout(job, arg):
    async for line in job:
        yield line.upper()


client = tandem.AsyncClient()


async def total(job, texts):
    async with client.map("text/count", texts) as counts:
        return sum([n async for n in counts])


worker.serve(count, checksum, generate, shout, total)
