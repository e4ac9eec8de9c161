"""Reseeds the unseeded random generators that the import has created. _leave_parent reseeds the global ones."""

from __future__ import annotations

import copy
import functools
import gc
import os
import sys
import time
from typing import Any, Callable

_TWISTER_WORDS = 624  # The outputs of a Mersenne Twister come in blocks of this size.
_TWISTER_BLOCKS = 4096  # So many blocks are searched for the origin of a state, in all. It takes about 20 ms.
_MAX_ENTROPIES = 30_000  # Limits each record of what the import has drawn from the system.


def _instances(cls: type) -> list[Any]:
    """Returns all objects of a class. It avoids isinstance, which would make lazy proxies load their targets."""
    objects = gc.get_objects()
    return [found for found in objects if type.__subclasscheck__(cls, type(found))]


class _Seeds:
    """Records the seeds of the import, and plans what each forked worker does with its generators.

    A generator that the system has seeded gets a new seed. One that the program has seeded keeps its state. Generators
    do not remember which kind they are, so the parent records seeds from the moment at which it imports this file.
    """

    def __init__(self) -> None:
        self.random: Any = __import__("random")  # Workers that are not forked do without it.
        self.urandom = os.urandom
        self.is_seeded: dict[int, bool] = {}  # By the id of a random.Random.
        self.unseeded_states: set[int] = set()  # Hashes. A copy of an unseeded generator is unseeded, too.
        self.entropies: set[int] = set()  # What the module secrets has drawn from the system, as it does for numpy.
        self.raw_entropies: set[bytes | int] = set()  # What os.urandom has returned, also as numbers.
        self.began = int(time.time())
        self.patches: list[tuple[Any, str, Any, Any]] = []  # Holder, name, old and new value, until the recording ends.
        self.earlier: set[int | None] = set()  # Seeds of numpy from before the recording that may be the system's.
        self.steps: list[Callable[[], Any]] = []  # What each worker calls.
        self.warnings: set[str] = set()  # Names the generators that may repeat their numbers by mistake.
        self.watch()

    def watch(self) -> None:
        cls = self.random.Random
        plain_seed, plain_getstate, plain_setstate = cls.seed, cls.getstate, cls.setstate

        def seed(generator: Any, a: Any = None, version: int = 2) -> None:
            plain_seed(generator, a, version)
            self.is_seeded[id(generator)] = a is not None and not self.is_entropy(a)

        def getstate(generator: Any) -> Any:
            state = plain_getstate(generator)
            if self.is_seeded.get(id(generator)) is False:
                self.unseeded_states.add(hash(state[1]))
            return state

        def setstate(generator: Any, state: Any) -> None:
            plain_setstate(generator, state)
            self.is_seeded[id(generator)] = hash(tuple(state[1])) not in self.unseeded_states

        for method in seed, getstate, setstate:
            self.replace(cls, method.__name__, method)
        self.replace(self.random, "_urandom", self.draw)
        self.replace(os, "urandom", self.draw_raw)  # Unlike a function, a bound method also works as a class attribute.
        if sequence_class := getattr(sys.modules.get("numpy.random"), "SeedSequence", None):
            self.earlier = set(map(_long_seed, _instances(sequence_class))) - {None}

    def replace(self, holder: Any, name: str, value: Any) -> None:
        self.patches.append((holder, name, getattr(holder, name), value))
        setattr(holder, name, value)

    def draw(self, size: int) -> bytes:
        data = self.urandom(size)
        if self.should_record(size, self.entropies):
            self.entropies.add(int.from_bytes(data, "big"))
        return data

    def draw_raw(self, size: int) -> bytes:
        data = self.urandom(size)
        if self.should_record(size, self.raw_entropies):
            self.raw_entropies.update([data, int.from_bytes(data, "big"), int.from_bytes(data, "little")])
        return data

    def should_record(self, size: int, record: set[Any]) -> bool:
        if len(record) >= _MAX_ENTROPIES:
            self.warnings.add("a generator that was created after thousands of calls of os.urandom")
            return False
        return bool(self.patches) and 4 <= size <= 4 * _TWISTER_WORDS  # A small number could equal a chosen seed.

    def is_entropy(self, seed: Any) -> bool:
        """Reports whether a seed is from the system or the clock, so that another import would have another one."""
        if type(seed) not in (int, float, bytes):
            return False
        if seed in self.entropies or seed in self.raw_entropies:
            return True
        units = () if type(seed) is bytes else (1, 1e3, 1e6, 1e9)
        return any(self.began * unit <= seed <= (time.time() + 1) * unit for unit in units)

    def plan(self) -> None:
        """Ends the recording, and fills steps. The parent does the search, so that workers copy no memory for it."""
        while self.patches:
            holder, name, old, new = self.patches.pop()
            if getattr(holder, name) is new:  # Otherwise the program has patched it, too.
                setattr(holder, name, old)
        gc.unfreeze()  # The collector does not list what the program has frozen.
        self.plan_random()
        if hasattr(numpy := sys.modules.get("numpy.random"), "BitGenerator"):
            self.plan_numpy(numpy)
        for generator in sorted(self.warnings):
            print(
                f"fork: workers may draw the same numbers from {generator}; if they should differ, seed it in setup",
                file=sys.stderr,
            )

    def plan_random(self) -> None:
        for generator in _instances(self.random.Random):
            if generator is self.random._inst or isinstance(generator, self.random.SystemRandom):
                continue
            if id(generator) not in self.is_seeded:
                self.warnings.add(f"a {type(generator).__name__} that is older than the import of worker.py")
            elif not self.is_seeded[id(generator)]:
                self.steps.append(functools.partial(self.random.Random.seed, generator))

    def plan_numpy(self, numpy: Any) -> None:
        global_bits = numpy.mtrand._rand._bit_generator
        for sequence in _instances(numpy.SeedSequence):  # Workers may spawn further generators from it.
            if self.is_entropy(sequence.entropy):
                self.entropies.add(sequence.entropy)
                self.steps.append(functools.partial(sequence.__init__, **{**sequence.state, "entropy": None}))
            elif _long_seed(sequence) in self.earlier and sequence is not global_bits._seed_seq:
                self.warnings.add("a generator of numpy that is older than the import of worker.py")
        generators = [bits for bits in _instances(numpy.BitGenerator) if bits is not global_bits]
        kinds = {type(bits) for bits in generators if _stream_of(bits) is not None}
        streams = {stream for kind in kinds for stream in self.unseeded_streams(kind)}
        unseeded = {bits for bits in generators if _stream_of(bits) in streams or self.seems_unseeded(bits, numpy)}
        self.steps.extend(functools.partial(_reseed_bits, bits) for bits in unseeded)
        for legacy in _instances(numpy.RandomState):
            if legacy._bit_generator in unseeded:
                self.steps.append(functools.partial(_drop_cached_normal, legacy))

    def unseeded_streams(self, kind: Any) -> list[Any]:
        """Returns what _stream_of gives for the bit generators of a class that the system has seeded."""
        if kind.__name__ != "MT19937":
            return [_stream_of(kind(entropy)) for entropy in self.entropies]
        blocks = 2 + _TWISTER_BLOCKS // max(1, len(self.entropies))
        return [block for entropy in self.entropies for block in _twister_blocks(kind(entropy), blocks)]

    def seems_unseeded(self, bits: Any, numpy: Any) -> bool:
        """Judges a bit generator that is on no known stream by its SeedSequence, which an assigned state outdates."""
        if not self.is_entropy(getattr(bits._seed_seq, "entropy", None)):
            return False
        if bits._seed_seq.spawn_key or _stream_of(bits) is None:
            return True
        if isinstance(bits, numpy.MT19937):  # It has an assigned state, or is too far from its start.
            self.warnings.add("a RandomState or MT19937 of numpy with a state of unknown origin")
        return False


def _long_seed(sequence: Any) -> int | None:
    """Returns the seed of a SeedSequence if it is as long as one from the system. Programs choose such seeds, too."""
    return sequence.entropy if type(sequence.entropy) is int and sequence.entropy >> 96 else None


def _stream_of(bits: Any) -> Any:
    """Returns a value that ties the state of a bit generator of numpy to its seed, or None if its class has none."""
    kind = type(bits).__name__
    if kind in ("PCG64", "PCG64DXSM"):
        return bits.state["state"]["inc"]
    if kind == "Philox":
        return bits.state["state"]["key"].tobytes()
    return _twister_blocks(copy.copy(bits), 1)[0] if kind == "MT19937" else None


def _twister_blocks(bits: Any, count: int) -> list[bytes]:
    """Returns a fingerprint of the current block of an MT19937, and of the following ones. It advances bits."""
    state = bits.state
    state["state"]["pos"] = 0
    bits.state = state
    return [bits.random_raw(_TWISTER_WORDS)[1:4].tobytes() for _ in range(count)]


def _reseed_bits(bits: Any) -> None:
    bits.state = type(bits)().state


def _drop_cached_normal(legacy: Any) -> None:
    """A RandomState draws normal values in pairs, and keeps the second."""
    legacy.set_state(legacy._bit_generator.state)


_seeds = _Seeds() if "TANDEM_WORKER_FORK" in os.environ else None


def _plan_seeds() -> list[Callable[[], Any]]:
    """Returns what each forked worker must call before it draws a number."""
    seeds = _seeds or _Seeds()
    seeds.plan()
    return seeds.steps
