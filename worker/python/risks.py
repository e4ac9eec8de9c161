"""Finds the points in Python code at which a cancel could do harm."""

from __future__ import annotations

import collections
import dis
import functools
import sys
import types
from typing import Any, Callable, Iterator

# Points at which an exception could break something that later jobs need. _Stop says how long a cancel waits there.
_BUSY = "in code that manages shared resources"
_TAKING = "while it took a lock"
_ENTERING = "while it entered a with block"
_HOLDING = "while it held a lock that no try protects"
_CLEANING = "while it cleaned up"
_STARTING = "while it started a process"
_IMPORTING = "during an import"

_RISKY_FUNCTIONS = {
    "__enter__": _ENTERING,
    "enter_context": _ENTERING,
    "__exit__": _CLEANING,
    "__aexit__": _CLEANING,
    "__del__": _CLEANING,
    "acquire": _BUSY,
    "release": _BUSY,
    "close": _BUSY,
    "rollback": _BUSY,
}
_RISKY_MODULES = (
    "threading.",
    "queue.",
    "logging.",
    "weakref.",
    "_weakrefset.",
    "concurrent.futures.",
    "multiprocessing.pool.",
    "multiprocessing.queues.",
    "multiprocessing.util.",
    "http.client.",
    "httpx.",
    "httpcore.",
    "urllib3.",
    "requests.",
    "sqlalchemy.pool.",
    "sqlalchemy.engine.",
    "psycopg_pool.",
    "psycopg2.pool.",
    "redis.",
    "pymongo.",
)
# The next instruction does not follow from these.
_LAST_OPS = (
    "RETURN_VALUE",
    "RETURN_CONST",
    "RAISE_VARARGS",
    "RERAISE",
    "JUMP_FORWARD",
    "JUMP_BACKWARD",
    "JUMP_ABSOLUTE",
    "BEGIN_FINALLY",
    "END_FINALLY",
)
_NAME_OPS = ("LOAD_GLOBAL", "LOAD_NAME", "LOAD_DEREF", "LOAD_FAST")


@functools.lru_cache(maxsize=1024)
def _risky_offsets(code: types.CodeType) -> dict[int, str]:
    """Returns the risky points of a function, by their offsets in its bytecode. Its source may be gone or changed."""
    reraise = dis.opmap["RERAISE" if sys.version_info >= (3, 9) else "END_FINALLY"]
    if reraise not in code.co_code[::2] and "acquire" not in code.co_names:
        return {}  # It has no try and no with.
    ops = list(dis.get_instructions(code))
    index, starts = {op.offset: i for i, op in enumerate(ops)}, dict(dis.findlinestarts(code))
    jumps = set(dis.hasjrel + dis.hasjabs)
    lines: list[int | None] = []
    before: dict[int, list[int]] = collections.defaultdict(list)  # What leads to an instruction, without an exception.
    for i, op in enumerate(ops):
        lines.append(starts.get(op.offset, lines[-1] if lines else None))
        if not op.opname.startswith(_LAST_OPS):
            before[i + 1].append(i)
        if op.opcode in jumps and not op.opname.startswith(("SETUP_", "CALL_FINALLY")):
            before[index[op.argval]].append(i)

    def back(found: set[int], passes: Callable[[int], bool]) -> set[int]:
        """Adds the instructions that lead to those in found. It goes further back only from those that pass."""
        todo = list(found)
        while todo:
            new = set(before[todo.pop()]) - found
            found |= new
            todo += filter(passes, new)
        return found

    # One copy of a finally block ends by raising the exception again. Since Python 3.9, there is an ordinary one, too.
    raising = back({i for i, op in enumerate(ops) if op.opcode == reraise}, lambda _: True)
    loads = {i for i, op in enumerate(ops) if op.opname.startswith(_NAME_OPS)}
    names = {(lines[i], ops[i].argval) for i in loads & raising}
    if sys.version_info >= (3, 9):
        names &= {(lines[i], ops[i].argval) for i in loads - raising}
    final = {line for line, _ in names} - {lines[i] for i, op in enumerate(ops) if op.argval == "exception match"}
    tries = {i + 1 for i, op in enumerate(ops) if op.opname == "SETUP_FINALLY"}
    entries = [entry for entry in getattr(dis.Bytecode(code), "exception_entries", ()) if not entry.lasti]
    for target, first in {entry.target: index[entry.start] for entry in reversed(entries)}.items():
        continues = ops[first - 1].opname != "NOP" and any(e.start <= ops[first - 1].offset < e.end for e in entries)
        if ops[index[target]].opname == "PUSH_EXC_INFO" and not continues:
            tries.add(first)

    risks: dict[int, str] = {}
    for first in tries if final else ():  # The statement before a try often takes what its finally gives back.
        for last in back({first}, lambda i: ops[i].opname in ("NOP", "SETUP_FINALLY", "NOT_TAKEN")) - {first}:
            while last >= 0 and lines[last] == lines[last - 1] and last not in tries:
                risks[last], last = _BUSY, last - 1
    for i, op in enumerate(ops):
        if op.opname in ("SETUP_WITH", "BEFORE_WITH") or (op.opname == "CALL" and ops[i - 1].opname == "LOAD_SPECIAL"):
            risks[i] = _TAKING
        elif op.argval == "acquire" and op.opname in ("LOAD_ATTR", "LOAD_METHOD"):
            rest = range(i, len(ops))
            taken = next((k for k in rest if ops[k].opname.startswith(("POP_", "STORE_", "RETURN_", "BEFORE_"))), i)
            releases = {k for k in rest if ops[k].argval == "release" and ops[k - 1].argval == ops[i - 1].argval}
            end = min((k for k in tries | releases if k >= taken), default=taken)
            if releases and (end in tries or lines[end] not in final):
                held = back({end}, lambda k: k > taken)  # noqa: B023 # back does not keep the function.
                risks.update((k, _HOLDING) for k in held if taken <= k < end)
            risks.update((k, _TAKING) for k in range(i, taken) if risks.get(k) != _HOLDING)
    risks.update((i, _CLEANING) for i, line in enumerate(lines) if line in final)
    ends = [op.offset for op in ops[1:]] + [len(code.co_code)]  # A frame may point at the cache of its instruction.
    return {offset: risk for i, risk in risks.items() for offset in range(ops[i].offset, ends[i], 2)}


def _risk(frame: Any, offset: int) -> str | None:
    """Returns why an exception at that offset of the frame could do harm, as far as that is known."""
    code, module = frame.f_code, f"{frame.f_globals.get('__name__')}."
    if frame.f_globals is globals():
        return None
    if code.co_filename.startswith("<frozen importlib._bootstrap"):  # It also runs the code of C extensions.
        return _IMPORTING
    if module == "subprocess." and code.co_name == "__init__":  # The handler could not kill the child yet.
        return _STARTING
    if module.endswith(("concurrent.futures.process.", "loky.process_executor.")) and code.co_name == "submit":
        return _STARTING  # Nothing would end the future or the processes of an executor that has only half started.
    if module.startswith(("subprocess.", "concurrent.futures.")) and code.co_name == "__exit__":
        return _BUSY  # It only waits for the job's own work.
    of_name = _RISKY_FUNCTIONS.get(code.co_name)
    try:
        of_point = _risky_offsets(code).get(offset)
    except Exception:  # A later Python, or a tool that writes bytecode, must not make the cancel fail.
        of_point = None
    if of_name == _CLEANING or (of_name == _ENTERING and of_point not in (_HOLDING, _CLEANING)):
        return of_name
    return of_point or of_name or (_BUSY if module.startswith(_RISKY_MODULES) else None)


def _stack_risks(frames: list[Any]) -> Iterator[tuple[int, int, str]]:
    """Yields the depth, the id and the risk of each risky frame, from the last frame to the first."""
    for depth, frame in enumerate(reversed(frames)):
        if risk := _risk(frame, frame.f_lasti):
            yield depth, id(frame), risk
        if risk == _IMPORTING:
            return  # Nothing counts for more, and the code of a module is slow to read.
