package pool

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// Each of these imports lists functions that draw from its generators. The global ones always count as unseeded.
const (
	standardGenerators = `
import copy, gc, secrets
class Dice(random.Random): pass
used, again, restored = random.Random(), random.Random(1), random.Random()
used.gauss(0, 1), again.seed(), restored.setstate(random.Random(2).getstate())
random.seed(3)
unseeded = [g.random for g in (random, random.Random(), Dice(), again, copy.deepcopy(used), random.Random(secrets.randbits(64)))]
unseeded += [random.Random(seed).random for seed in (time.time(), time.time_ns(), os.urandom(8))]
unseeded.append(lambda: used.gauss(0, 1))
seeded = [g.random for g in (random.Random(0), Dice("text"), restored, copy.deepcopy(restored))]
gc.freeze()
`
	numpyGenerators = `
import copy, numpy.random as r
kinds = r.PCG64, r.PCG64DXSM, r.MT19937, r.Philox, r.SFC64
used, again, sequence, restored = r.RandomState(), r.RandomState(1), r.SeedSequence(), r.default_rng()
used.normal(size=5001), again.seed(), r.seed(3), r.rand(1000)
restored.bit_generator.state = r.PCG64(2).state
unseeded = [r.Generator(kind()).random for kind in kinds] + [r.Generator(r.PCG64().jumped()).random]
unseeded += [g.normal for g in (r, used, again, copy.deepcopy(used), r.default_rng(sequence.spawn(1)[0]), r.default_rng(time.time_ns()))]
unseeded.append(lambda: r.default_rng(sequence.spawn(1)[0]).random())
seeded = [r.Generator(kind(0x8c3c010cb4754c905776bdac5ee7501f)).random for kind in kinds]
seeded += [g.normal for g in (restored, r.RandomState(0), copy.deepcopy(r.RandomState(1)), copy.deepcopy(r.default_rng(1)))]
`
)

// wantSeedsAsWithoutFork compares two forked workers of cfg with each other, and with one that is not forked.
func wantSeedsAsWithoutFork(t *testing.T, cfg Config) {
	t.Helper()
	const (
		unseeded = "' '.join(str(draw()) for draw in unseeded)"
		seeded   = "[draw() for draw in seeded]"
	)
	forks := cfg
	forks.Recycle.Jobs = 1
	s := open(t, forks)
	first, second := strings.Fields(s.eval(unseeded)), strings.Fields(s.eval(unseeded))
	for i := range first {
		if first[i] == second[i] {
			t.Errorf("two workers draw %s from the unseeded generator %d", first[i], i)
		}
	}
	cfg.Fork = false
	if got, want := s.eval(seeded), open(t, cfg).eval(seeded); got != want {
		t.Errorf("seeded generators draw %s, but %s without fork", got, want)
	}
}

func TestFork_reseedsOnlyUnseededGenerators(t *testing.T) {
	t.Parallel()
	wantSeedsAsWithoutFork(t, forked(t, standardGenerators))
}

func TestFork_reseedsOnlyUnseededGeneratorsOfNumpy(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	pythons := filepath.SplitList(os.Getenv("TANDEM_TEST_PYTHON"))
	if len(pythons) == 0 {
		t.Skip("needs numpy: set TANDEM_TEST_PYTHON to what .ci/python prints")
	}
	for _, program := range pythons {
		cfg := forked(t, numpyGenerators)
		cfg.Command = []string{program, "images.py"}
		wantSeedsAsWithoutFork(t, cfg)

		const early = "import io, numpy.random as r, sys\nearly, sys.stderr = r.default_rng(1 << 127), io.StringIO()\n"
		s := open(t, withProgram(t, cfg, early+forking))
		if s.eval("early.random()") != s.eval("r.default_rng(1 << 127).random()") {
			t.Error("a generator that is older than the helper has lost its seed")
		}
		if text := s.eval("sys.stderr.getvalue()"); !strings.Contains(text, "a generator of numpy that is older") {
			t.Errorf("the parent has printed %q", text)
		}
	}
}

func TestFork_reseedsTorch(t *testing.T) {
	t.Parallel()
	const stub = `
from types import SimpleNamespace as New
calls = []
sys.modules["torch"] = New(default_generator=New(initial_seed=lambda: 42, seed=lambda: calls.append("seed")))
`
	if got := open(t, forked(t, stub)).eval("calls"); got != "['seed']" {
		t.Errorf("the worker has called %s", got)
	}
}

func TestFork_letsTheImportStoreAndPatchUrandom(t *testing.T) {
	t.Parallel()
	s := open(t, forked(t, "class Keys: draw = os.urandom\nos.urandom = own = lambda size: Keys().draw(size)"))
	if got := s.eval("[len(own(8)), os.urandom is own]"); got != "[8, True]" {
		t.Errorf("got %s", got)
	}
}

func TestFork_warnsOfAGeneratorWithAnUnknownSeed(t *testing.T) {
	t.Parallel()
	const start = "import io, random, sys\nearly, sys.stderr = random.Random(), io.StringIO()\n"
	s := open(t, withProgram(t, forked(t, ""), start+forking))
	if text := s.eval("sys.stderr.getvalue()"); !strings.Contains(text, "the same numbers from a Random that is older") {
		t.Errorf("the parent has printed %q", text)
	}
}
