"""Gives each forked worker the random generators that an import of its own would have made."""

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
        self.is_seeded = {id(self.random._inst): False}  # By the id of a random.Random.
        self.unseeded_states: set[int] = set()  # Hashes. A copy of an unseeded generator is unseeded, too.
        self.entropies: set[int] = set()  # What the module secrets has drawn from the system, as it does for numpy.
        self.raw_entropies: set[bytes | int] = set()  # What os.urandom has returned, also as numbers.
        self.began = int(time.time())
        self.originals: list[tuple[Any, str, Any]] = []  # What watch has replaced, until the recording ends.
        self.steps: list[Callable[[], Any]] = []  # What each worker calls.
        self.warnings: set[str] = set()  # Names the generators that may repeat their numbers by mistake.
        self.watch()

    def watch(self) -> None:
        cls, urandom = self.random.Random, self.random._urandom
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

        def draw(size: int) -> Any:
            data = urandom(size)
            if self.originals and size >= 4:  # A smaller number could equal a chosen seed by chance.
                self.entropies.add(int.from_bytes(data, "big"))
            return data

        def draw_raw(size: int) -> Any:
            data = urandom(size)
            if self.originals and 4 <= size <= 4 * _TWISTER_WORDS:
                self.raw_entropies.update([data, int.from_bytes(data, "big"), int.from_bytes(data, "little")])
            return data

        for method in seed, getstate, setstate:
            self.replace(cls, method.__name__, method)
            self.replace(self.random, method.__name__, getattr(self.random._inst, method.__name__))
        self.replace(self.random, "_urandom", draw)
        self.replace(os, "urandom", draw_raw)
        if sequence_class := getattr(sys.modules.get("numpy.random"), "SeedSequence", None):
            earlier = (sequence.entropy for sequence in _instances(sequence_class))
            self.entropies.update(n for n in earlier if type(n) is int and 96 < n.bit_length() <= 128)

    def replace(self, holder: Any, name: str, value: Any) -> None:
        self.originals.append((holder, name, getattr(holder, name)))
        setattr(holder, name, value)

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
        while self.originals:
            setattr(*self.originals.pop())
        gc.unfreeze()  # The collector does not list what the program has frozen.
        self.plan_random()
        if hasattr(numpy := sys.modules.get("numpy.random"), "BitGenerator"):
            self.plan_numpy(numpy)
        elif numpy:  # Before version 1.19.
            self.steps.append(numpy.seed)
        torch = getattr(sys.modules.get("torch"), "default_generator", None)
        if torch and torch.initial_seed() >> 32:  # It draws its own seed with 64 bits.
            self.steps.append(torch.seed)
        elif torch:
            self.warnings.add("torch, which the import has seeded")
        for generator in sorted(self.warnings):
            print(
                f"fork: all workers draw the same numbers from {generator}; if they should differ, seed it in setup",
                file=sys.stderr,
            )

    def plan_random(self) -> None:
        for generator in _instances(self.random.Random):
            if isinstance(generator, self.random.SystemRandom):
                continue
            if id(generator) not in self.is_seeded:
                self.warnings.add(f"a {type(generator).__name__} that is older than the import of worker.py")
            elif not self.is_seeded[id(generator)]:
                self.steps.append(functools.partial(self.random.Random.seed, generator))
            elif generator is self.random._inst:  # Python itself reseeds this one after each fork.
                self.steps.append(functools.partial(generator.setstate, generator.getstate()))
                self.warnings.add("the module random, which the import has seeded")

    def plan_numpy(self, numpy: Any) -> None:
        for sequence in _instances(numpy.SeedSequence):  # Workers may spawn further generators from it.
            if self.is_entropy(sequence.entropy):
                self.entropies.add(sequence.entropy)
                self.steps.append(functools.partial(sequence.__init__, **{**sequence.state, "entropy": None}))
        generators = _instances(numpy.BitGenerator)
        kinds = {type(bits) for bits in generators if _stream_of(bits) is not None}
        streams = {stream for kind in kinds for stream in self.unseeded_streams(kind)}
        unseeded = {bits for bits in generators if _stream_of(bits) in streams or self.seems_unseeded(bits, numpy)}
        self.steps.extend(functools.partial(_reseed_bits, bits) for bits in unseeded)
        for legacy in _instances(numpy.RandomState):
            if legacy._bit_generator in unseeded:
                self.steps.append(functools.partial(_drop_cached_normal, legacy))
            elif legacy is numpy.mtrand._rand:
                self.warnings.add("numpy.random, which the import has seeded")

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
        is_global = bits is numpy.mtrand._rand._bit_generator
        if is_global or bits._seed_seq.spawn_key or _stream_of(bits) is None:
            return True
        if isinstance(bits, numpy.MT19937):  # It has an assigned state, or is too far from its start.
            self.warnings.add("a RandomState or MT19937 of numpy with a state of unknown origin")
        return False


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
