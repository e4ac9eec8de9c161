"""Turns a Python program into a worker of a Tandem pool. Needs only Python 3.8 or later.

    def resize(job, arg):          # Callers call it: it gets an argument and returns a result.
        return {"width": arg["width"] // 2}

    def count(job, n):             # Callers open it: a generator streams what it yields.
        yield from range(n)

    @worker.stream
    async def double(job, arg):    # A stream can also receive messages, and send them without yield.
        async for n in job:
            await job.send(n * 2)

    worker.serve(resize, count, double)

Values are JSON. A handler may also return bytes and numpy values. It gets bytes if its argument is annotated so.

A cancel raises asyncio.CancelledError where an async handler awaits, and worker.Canceled in a plain handler, at any
line that is not known to be unsafe; see _Stop. Clean up in `finally`. The worker stays if the job leaves no thread,
task or process behind. To know that, serve wraps Thread.start and a few similar methods; see _track_work.

What a handler prints or logs belongs to its job, and so does the output of its tasks and threads; see _Tagger.
Beside a job of another owner, that holds only for what the handler awaits, because the rest may serve both.

Each job has its own copy of the context variables, as they are after setup. If the program has imported
OpenTelemetry, the job's span and baggage are current, also in the threads that it starts; see _join_trace.

All async handlers share one event loop. With `concurrency` above 1, plain handlers run in threads. There, a cancel
ends a wait for a query, an HTTP/1 answer, a child process, a queue.Queue, an event or a future. It cannot end other
blocking calls, such as time.sleep and Lock.acquire. It arrives when the call returns, unless that point is unsafe.
"""
