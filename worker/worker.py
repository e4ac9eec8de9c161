"""Turns a Python program into a worker of a Tandem pool. Needs only Python 3.8.

    def resize(job, arg):      # callers call it: it gets an argument and returns a result
        return {"width": arg["width"] // 2}

    @worker.stream
    def double(job, arg):      # callers open it: it can also send and receive values
        for n in job:
            job.send(n * 2)

    worker.serve(resize, double)

A cancel raises worker.Canceled in the handler, at any line: clean up in `finally`.
Handlers can be `async def`: they read with `async for`, and a cancel ends what they await with asyncio.CancelledError.
job.traceparent and job.baggage are W3C headers, job.deadline_ms is how long the caller will wait; each may be None.
job.job_id is the id that `node cancel` takes. job.node and job.caller are the names of the job's node and of its caller.
job.caller_id is the id of the request or run that the job belongs to, or of the actor that has called.
"""
import json, os, queue, signal, struct, sys, threading, traceback

class Canceled(BaseException): pass  # The text says who canceled the job, and why.

class Job:
    def __init__(self, id=0, traceparent=None, deadline_ms=None, mark=None, baggage=None, job_id=None, node=None, caller=None, caller_id=None, **_):
        self.job_id, self.node, self.caller, self.caller_id = job_id, node, caller, caller_id
        self.id, self.traceparent, self.deadline_ms, self.mark, self.baggage = id, traceparent, deadline_ms, mark, baggage
        self.canceled, self.running, self.inbox, self.reading = None, False, queue.SimpleQueue(), None
    def __iter__(self):
        return iter(self.inbox.get, self)  # The job itself marks the end.
    async def __aiter__(self):
        import asyncio
        while True:
            self.reading = self.reading or asyncio.get_running_loop().run_in_executor(None, self.inbox.get)
            value = await asyncio.shield(self.reading)  # After a timeout, the next read gets the message.
            self.reading = None
            if value is self:
                return
            yield value
    def send(self, value):
        self._write("message", value=value)
        self._resume()
    def _write(self, frame, **more):
        body = json.dumps({"frame": frame, "id": self.id, **more}, allow_nan=False).encode()
        if len(body) > 16 << 20:
            raise ValueError(f"{frame} is {len(body)} bytes long, more than {16 << 20}")
        self.running = False  # A cancel must not interrupt a frame.
        self.pipe.write(struct.pack(">I", len(body)) + body)
        self.pipe.flush()
    def _resume(self):
        self.running = not self.canceled
        if self.canceled:
            raise Canceled(self.canceled)
    def _cancel(self, why):
        self.canceled = why
        self._interrupt()
    def _interrupt(self):
        signal.pthread_kill(threading.main_thread().ident, signal.SIGURG)
    def _run(self, handler, arg):
        self._resume()
        value = handler(self, arg)
        if not hasattr(value, "__await__"):
            return value
        import asyncio  # Only here, because it takes long.
        async def wait():
            loop, task = asyncio.get_running_loop(), asyncio.current_task()
            cancels = [task.cancel]
            def interrupt():
                try:
                    loop.call_soon_threadsafe(cancels.pop())
                except (IndexError, RuntimeError):
                    pass  # It was interrupted before, or the loop has ended.
            # An exception at any line could break the loop. So a cancel comes where the handler awaits something.
            self.running, self._interrupt, self._resume = False, interrupt, lambda: None
            if self.canceled:
                interrupt()
            try:
                return await value
            finally:
                self.inbox.put(self)  # Ends the thread that reads.
        try:
            return asyncio.run(wait())
        except asyncio.CancelledError as e:
            raise RuntimeError("the handler was canceled by itself") from e
        finally:
            self.__dict__.pop("_resume", None)
            self._resume()

def _listen(jobs):
    pipe, job = open(3, "rb"), Job()
    while size := pipe.read(4):
        f = json.loads(pipe.read(*struct.unpack(">I", size)))
        if f["frame"] == "ping":
            Job()._write("pong")
        elif f["frame"] == "call":
            job = Job(**f)
            jobs.put((job, f["endpoint"], f.get("arg")))
        elif f["frame"] == "message" and f["id"] == job.id:
            job.inbox.put(job if f.get("end") else f.get("value"))
        elif f["frame"] == "cancel" and f["id"] == job.id:
            job._cancel(f"canceled by {f['canceller']}: {f['reason']}")
    jobs.put(None)
    job._cancel("the node is gone")

def _mark(job):  # If the worker dies, the caller reads only what standard error gets from here on.
    try:
        sys.stderr and sys.stderr.flush()
        job.mark and os.write(2, f"{job.mark}\n".encode())
    except (OSError, ValueError):
        pass  # The program has closed its standard error.

def _do(job, handlers, endpoint, arg):
    _mark(job)
    try:
        try:
            job._write("result", value=job._run(handlers[endpoint], arg))
        except SystemExit as e:  # argparse and click call sys.exit, too. It ends the job, not the worker.
            if e.code in (None, 0):
                job._write("result", value=None)
            else:
                text = f"exit status {e.code}" if isinstance(e.code, int) else f"exit status 1: {e.code}"
                job._write("error", type="SystemExit", message=text, trace=traceback.format_exc())
        except Exception as e:
            job._write("error", type=type(e).__name__, message=str(e), trace=traceback.format_exc())
    except Canceled:
        job._write("canceled", trace=traceback.format_exc())

def stream(handler):
    handler.streams = True
    return handler

def serve(*handlers):  # Returns when the node no longer needs this process.
    if sys.modules.get("__mp_main__", sys.modules["__main__"]) is not sys.modules["__main__"]:
        return  # This is a child process of multiprocessing, which imports the program again.
    if not os.environ.pop("TANDEM_WORKER", None):
        sys.exit("not started by a node: add the program to a pool, or test it with: node worker check COMMAND")
    for fd in 3, 4:
        os.set_inheritable(fd, False)  # Programs that handlers start must not inherit them.
    sys.stdout.reconfigure(line_buffering=True)
    jobs, job, Job.pipe = queue.SimpleQueue(), Job(), open(4, "wb")
    signal.signal(signal.SIGURG, lambda *_: job.running and job._resume())
    threading.Thread(target=_listen, args=(jobs,), daemon=True).start()
    job._write("hello", version=1, endpoints=[{"name": h.__name__, "streams": hasattr(h, "streams")} for h in handlers])
    for job, endpoint, arg in iter(jobs.get, None):
        _do(job, {h.__name__: h for h in handlers}, endpoint, arg)
