"""A web app and its model. Run `python main.py`, and open http://127.0.0.1:8000. It needs fastapi and uvicorn."""

import asyncio
import os
from collections.abc import AsyncIterator

import uvicorn
from fastapi import FastAPI
from fastapi.responses import HTMLResponse, StreamingResponse

import tandem

app = tandem.App("model", workers=1, concurrency=16)  # With GPUs: slots=[{"CUDA_VISIBLE_DEVICES": "0"}, ...]
weights: dict[str, float] = {}


@app.setup
def load() -> None:  # Each worker runs it once. The web server does not.
    weights["seconds"] = 0.1


@app.function(tool=True)
async def generate(prompt: str, max_tokens: int = 1000) -> AsyncIterator[str]:
    """Continues a text, as a language model would."""
    words = prompt.split() or ["..."]
    try:
        for _ in range(max_tokens):
            await asyncio.sleep(weights["seconds"])
            words.append(words[len(words) // 2])
            yield words[-1] + " "
    finally:
        print("the model stops:", tandem.current_job().canceled or "it is done")


api = FastAPI()
api.add_middleware(tandem.Middleware)  # When a visitor leaves, it cancels the calls and streams of that request.


@api.get("/", response_class=HTMLResponse)
def page() -> str:
    return '<form action="generate"><input name="prompt" value="to be or not"> <button>Continue</button></form>'


@api.get("/generate")
async def tokens(prompt: str) -> StreamingResponse:
    headers = {"X-Content-Type-Options": "nosniff"}  # Browsers then show each token at once.
    return StreamingResponse(await generate.stream(prompt), media_type="text/plain", headers=headers)


if __name__ == "__main__":
    with tandem.local(app):  # In a cluster, `tandem start main:app` runs the model, and `uvicorn main:api` the site.
        uvicorn.run(api, port=int(os.environ.get("PORT", 8000)))
