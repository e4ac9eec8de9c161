package journal

import (
	"encoding/json"
	"slices"
	"sync"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/link/oversize"
)

// A handlerBus keeps the handlers of its subscriptions, and passes what they publish to check.
type handlerBus struct {
	cannedBus
	handlers map[string]func(subject, reply string, data []byte)
	check    func(subject string, answer []byte)
}

func (b *handlerBus) Subscribe(subject, _ string, handle func(subject, reply string, data []byte)) (func(), error) {
	b.handlers[subject] = handle
	return func() {}, nil
}

func (b *handlerBus) Publish(subject, _ string, data []byte) error {
	b.check(subject, data)
	return nil
}

// fuzzFinder finds more than fits into a message.
type fuzzFinder struct{}

func (fuzzFinder) Page(RunQuery) RunList { return RunList{Runs: slices.Repeat([]Run{fuzzRun}, 32)} }

func (fuzzFinder) Record(identity.UUID) (*RunRecord, string) {
	return &RunRecord{Run: fuzzRun, Result: make([]byte, 4096)}, ""
}

func FuzzRegistrarQuestion_getsAnAnswerThatFits(f *testing.F) {
	s := newSubjects("")
	answerers := make(map[string][]string) // The subjects that must answer each seed.
	add := func(seed []byte, subjects ...string) {
		answerers[string(seed)] = subjects
		f.Add(seed)
	}
	encode := func(q any) []byte { return must.Get(encoder.Marshal(q)) }
	add(encode(Short(fuzzID)), s.work())
	add(encode(ExplainQuestion{Short(fuzzID), "alice"}), s.explain())
	add(encode(ExplainQuestion{ID: Short(fuzzID)}), s.explain())
	add(encode(HistoryQuestion{Runs: &RunQuery{By: "alice"}}), s.history())
	add(encode(HistoryQuestion{Record: fuzzID}), s.history())
	add([]byte(Short(fuzzID)), s.locate())
	add([]byte("alice"), s.owned())
	f.Fuzz(func(t *testing.T, data []byte) {
		var answered sync.Map
		defer func() { // By now, all servers have stopped.
			for _, subject := range answerers[string(data)] {
				if _, ok := answered.Load(subject); !ok {
					t.Errorf("%s does not answer", subject)
				}
			}
		}()
		bus := &handlerBus{handlers: make(map[string]func(subject, reply string, data []byte))}
		bus.check = func(subject string, answer []byte) {
			answered.Store(subject, true)
			if err := decoder.Wellformed(answer); err != nil || len(answer) > oversize.Page {
				t.Errorf("an answer has %d bytes: %v", len(answer), err)
			}
		}
		explain := func(id, owner string) (*Explanation, error) {
			if !IsID(id) {
				t.Errorf("the registrar explains %q for %q", id, owner)
			}
			return Explain(fuzzEvents(), id)
		}
		c := &Collector{cfg: CollectorConfig{Bus: bus}, subjects: s}
		l := &Locator{Bus: bus, Match: func(func(identity.ActorID) bool) ([]identity.NodeID, []identity.ActorID) {
			return nil, []identity.ActorID{fuzzChild}
		}}
		defer must.Get(l.Serve())()
		defer must.Get(c.ServeHistory(fuzzFinder{}))()
		defer must.Get(c.ServeExplanations(explain))()
		for subject, handle := range bus.handlers {
			handle(subject, subject, data)
		}
	})
}

func FuzzRegistrarAnswer_canBeShown(f *testing.F) {
	for _, a := range []any{
		explainAnswer{Explanation: must.Get(json.Marshal(must.Get(Explain(fuzzEvents(), fuzzID.String()))))},
		explainAnswer{Failure: "several", Matches: []string{"a", "b"}},
		historyAnswer{Record: &RunRecord{Run: fuzzRun, Args: []byte(`{"stdin":"secret"}`), Result: []byte("1")}},
		Located{Targets: []Target{{fuzzChild, fuzzID, "work", fuzzParent}}},
	} {
		f.Add(must.Get(encoder.Marshal(a)))
	}
	n := NewNode(fuzzNode)
	n.subjects = newSubjects("")
	f.Fuzz(func(t *testing.T, data []byte) {
		n.bus = &cannedBus{answer: data}
		if x, err := n.Explain(t.Context(), Short(fuzzID), ""); err == nil {
			mustShow(t, []any{x, x.Lines()})
		}
		if r, err := n.FindRecord(t.Context(), fuzzID); err == nil {
			mustShow(t, []any{r.Run, r.Text()})
		}
		if found, err := LocateOwned(t.Context(), n.bus, "", "alice"); err == nil {
			mustShow(t, found)
		}
	})
}
