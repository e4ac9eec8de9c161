package enroll

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// A simCopy is a copy in a simulation. Each of its questions, and the writing of its keys, is a step of its own.
type simCopy struct {
	founding
	pin     Pin // That of the keys in its directory.
	isUp    bool
	round   []sighting
	unasked []int
	sources []sighting // The servers that it is about to ask for the keys.
	getting Pin        // The keys that it is about to write.
}

type simCopies struct {
	*rand.Rand
	copies   []*simCopy
	isCalm   bool // No question is lost.
	clusters int
}

func (s *simCopies) start(c *simCopy) {
	id := fmt.Sprint(s.Uint64())
	*c = simCopy{founding: founding{self: statement{ID: id, Name: id}, count: len(s.copies)}, pin: c.pin, isUp: true, unasked: s.Perm(len(s.copies))}
}

// ask returns the answer of copy number i.
func (s *simCopies) ask(i int) sighting {
	c, seen := s.copies[i], sighting{addr: fmt.Sprint(i)}
	switch {
	case !c.isUp || !s.isCalm && s.IntN(30) == 0:
		seen.err = ErrUnreachable
	case c.pin != "":
		seen.Pin = c.pin
	default:
		seen.statement = c.self
	}
	return seen
}

func (s *simCopies) advance(c *simCopy) {
	switch {
	case !c.isUp || c.pin != "":
		return
	case c.getting != "":
		c.pin = c.getting
	case len(c.sources) > 0:
		c.getting, c.sources = s.ask(int(c.sources[0].addr[0]-'0')).Pin, nil
	case len(c.unasked) > 0:
		c.round, c.unasked = append(c.round, s.ask(c.unasked[0])), c.unasked[1:]
	default:
		next := c.decide(c.round)
		c.round, c.unasked = nil, s.Perm(len(s.copies))
		c.sources = next.join
		if next.found {
			s.clusters++
			c.getting = Pin(fmt.Sprint(s.clusters))
		}
	}
}

// pins returns those of all keys that exist.
func (s *simCopies) pins() (all []Pin) {
	for _, c := range s.copies {
		all = append(all, c.pin, c.getting)
	}
	return slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(all))), func(p Pin) bool { return p == "" })
}

func TestFounding_E22_neverMakesASecondCluster(t *testing.T) {
	t.Parallel()
	for seed := range uint64(1000) {
		s := &simCopies{Rand: rand.New(rand.NewPCG(seed, 0)), copies: make([]*simCopy, 2+seed%3)}
		for i := range s.copies {
			s.copies[i] = new(simCopy)
		}
		for range 150 {
			switch c, fault := s.copies[s.IntN(len(s.copies))], s.IntN(12); {
			case !c.isUp:
				s.start(c)
			case fault == 0:
				*c = simCopy{pin: c.pin}
			case fault < 5 && c.pin != "":
				*c = simCopy{}
			default:
				for range 1 + s.IntN(4*len(s.copies)) { // Meanwhile the others are frozen.
					s.advance(c)
				}
			}
			if pins := s.pins(); len(pins) > 1 {
				t.Fatalf("seed %d: the clusters %v exist at once", seed, pins)
			}
		}
		s.isCalm = true
		for i := range 50 * len(s.copies) * len(s.copies) {
			c := s.copies[i%len(s.copies)]
			if !c.isUp {
				s.start(c)
			}
			s.advance(c)
		}
		if len(s.pins()) != 1 || slices.ContainsFunc(s.copies, func(c *simCopy) bool { return c.pin == "" }) {
			t.Fatalf("seed %d: without faults, some copies get no keys, or other ones than the rest: %v", seed, s.pins())
		}
	}
}

// roundOf returns a sighting for each letter. A small one is the id of a copy without keys, and a digit the pin of a server.
func roundOf(letters string) (round []sighting) {
	for i, letter := range strings.Split(letters, "") {
		s, isSpecial := map[string]sighting{
			"-": {err: ErrUnreachable},
			"?": {statement: statement{ID: "z"}, err: ErrWrongSecret},
			"!": {statement: statement{Pin: "1"}, err: ErrWrongSecret},
			"_": {err: ErrNoSecret},
			"=": {statement: statement{ID: "y", Name: "b"}},
			"1": {statement: statement{Pin: "1"}},
			"2": {statement: statement{Pin: "2"}},
		}[letter]
		if !isSpecial {
			s.ID, s.Name = letter, letter
		}
		s.addr = fmt.Sprint("peer", i)
		round = append(round, s)
	}
	return round
}

func TestFounding_E22_saysWhatItWaitsFor(t *testing.T) {
	t.Parallel()
	for letters, want := range map[string]string{
		"bcd":  "found",
		"bccd": "found",
		"abc":  "peer0 founds",
		"bc-":  "peer2 does not answer",
		"bcd-": "peer3 does not answer",
		"bcc":  "only 2 of 3",
		"cde":  "not one of them",
		"bc?":  "peer2 has another secret",
		"b??":  ErrWrongSecret.Error(),
		"b!-":  ErrWrongSecret.Error(),
		"b_-":  ErrNoSecret.Error(),
		"b=-":  ErrSameName.Error(),
		"b-1":  "join peer2",
		"b!1":  "join peer2",
		"b12":  "different clusters",
		"b211": "join peer2",
	} {
		f := founding{self: statement{ID: "b", Name: "b"}, count: 3}
		f.decide(roundOf(letters))
		next := f.decide(roundOf(letters))
		got := fmt.Sprint(next.waitFor, next.err)
		if next.found {
			got = "found"
		} else if len(next.join) > 0 {
			got = "join " + next.join[0].addr
		}
		if !strings.Contains(got, want) || next.found != (want == "found") {
			t.Errorf("%s: got %q, want %q", letters, got, want)
		}
	}
	restarted := founding{self: statement{ID: "b", Name: "b"}, count: 3}
	restarted.decide(roundOf("bcd"))
	if restarted.decide(roundOf("bce")).found {
		t.Error("a copy founds, although a peer has restarted between its rounds")
	}
	further := founding{self: statement{ID: "b", Name: "b"}, count: 3, isFurther: true}
	if further.decide(roundOf("bcd")).waitFor == "" {
		t.Error("a copy that was told of a cluster is about to found one")
	}
}

func TestDissent_stopsOnlyTheServerThatDiffersFromMost(t *testing.T) {
	t.Parallel()
	for letters, want := range map[string]struct {
		isDecisive bool
		err        error
	}{
		"-11": {}, "-__": {}, "-??": {},
		"-!-": {false, ErrWrongSecret}, "-21": {false, ErrOtherCluster},
		"-!!": {true, ErrWrongSecret}, "-22": {true, ErrOtherCluster},
	} {
		if isDecisive, err := dissent(roundOf(letters), "1", 3); isDecisive != want.isDecisive || !errors.Is(err, want.err) {
			t.Errorf("%s: got %t, %v", letters, isDecisive, err)
		}
	}
}

func TestPeerList_hasEachCopyOnce(t *testing.T) {
	t.Parallel()
	lookup := func(context.Context, string) ([]string, error) { return []string{"::1", "127.0.0.3", "127.0.0.2"}, nil }
	for text, want := range map[string]string{
		"a:1, B ,https://c:3,[::1]:4,::2": "a:1 b:9 c:3 [::1]:4 [::2]:9",
		"all":                             "127.0.0.2:9 127.0.0.3:9",
		"all:7":                           "127.0.0.2:7 127.0.0.3:7",
		"a,a:9":                           "it has a:9 twice",
		"a,b/path":                        "entry 2 is neither HOST nor HOST:PORT",
		"a:0":                             "entry 1 is neither HOST nor HOST:PORT",
		",":                               "it has no address",
	} {
		entries, err := ParsePeers(text, 9)
		var got []string
		for _, s := range must(PeerList{Entries: entries, lookup: lookup}.Resolve(t.Context())) {
			got = append(got, s.At(s.API))
		}
		if err != nil {
			got = []string{err.Error()}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}
