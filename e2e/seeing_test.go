//go:build unix

package e2e_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/otlpsink"
)

// An answer is what one way of seeing says about a cancel. Actors are name@node.
type answer struct {
	Canceller, Reason string   // Of the one who is asked about, as it was told.
	Origin, Cause     string   // Who began it, and why.
	Cancel, Trace     string   // Their ids.
	Hops              []string // Who told whom, sorted.
	Actors, Contexts  int      // That it reached.
}

// hops returns what is in list once, sorted.
func hops(list []string) []string {
	slices.Sort(list)
	return slices.Compact(list)
}

// D-06, D-07, K-08: who stopped it, why, and whom else that reached, is the same in the
// trace, from the command and on the page. Front, on one node, has middle work on
// another, and that has back work on a third one, with an engine in a process of its
// own. Alice, whom none of them knows, cancels middle.
func TestLongSeeing_D06_D07_threeWaysGiveOneAnswer(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for name, sampler := range map[string][]string{
		"all sampled":  {"OTEL_TRACES_SAMPLER=always_on"},
		"none sampled": {"OTEL_TRACES_SAMPLER=parentbased_traceidratio", "OTEL_TRACES_SAMPLER_ARG=0"},
	} {
		t.Run(name, func(t *testing.T) {
			sink, err := otlpsink.Start()
			if err != nil {
				t.Fatal(err)
			}
			defer sink.Close()
			s := begin(t, append(sink.Env(), sampler...))
			p := s.open()
			s.cancel()
			all := s.traced(sink, name == "all sampled")
			back := slices.IndexFunc(s.of.Path, func(s journal.Step) bool { return s.Actor.Name == "back" })
			for _, id := range []string{s.of.Wave.String(), s.of.Path[back].Context.String()} {
				x := s.explain(id)
				command := s.command(x)
				if diff := cmp.Diff(command, s.trace(all, x)); diff != "" {
					t.Errorf("%s %s: the trace differs (-command +trace):\n%s", x.Of, id, diff)
				}
				command.Reason = "" // The page shows the one that began it.
				if diff := cmp.Diff(command, p.answer(id)); diff != "" {
					t.Errorf("%s %s: the page differs (-command +page):\n%s", x.Of, id, diff)
				}
			}
			s.sameByEveryID()
		})
	}
}

// A scene is a cluster in which front, middle and back work.
type scene struct {
	*registrar
	env   []string
	front *program
	of    *journal.Explanation // Of middle, once it is canceled.
}

func begin(t *testing.T, env []string) *scene {
	t.Helper()
	s := &scene{registrar: serve(t), env: env}
	peer := func(node, actor string, more ...string) *program {
		return start(t, env, "peer", append([]string{"--join", s.NATS, "--name", node, "--actor", actor}, more...)...)
	}
	peer("c", "back").prints(1, `"ready"`)
	peer("b", "middle").prints(1, `"ready"`)
	s.front = peer("a", "front", "--through", "middle,back")
	s.front.prints(1, `"ready"`)
	return s
}

// cancel has alice cancel middle, and waits until the registrar knows all of it.
func (s *scene) cancel() {
	s.t.Helper()
	var list struct {
		Actors []struct{ Actor identity.ActorID }
	}
	s.ask(&list, "list", "middle")
	if _, errOut, code := run(s.t, s.env, "node", "cancel", "middle", "--join", s.NATS, "--as", "alice", "--reason", "over budget"); code != 0 {
		s.t.Fatalf("cancel: exit %d: %s", code, errOut)
	}
	if e := s.front.ended(1, "begin"); e.Canceller != "alice" || e.Reason != "over budget" || e.Source != "middle" {
		s.t.Errorf("front was told %+v", e)
	}
	askUntil(s.t, "an explanation with all that the cancel reached", func() bool {
		s.of = s.explain(list.Actors[0].Actor.UUID.String())
		engine := slices.IndexFunc(s.of.Path, func(s journal.Step) bool { return s.Process != nil })
		return engine >= 0 && slices.Equal(s.command(s.of).Hops, []string{
			"alice > middle@b", "back@c > engine@engine", "front@a > front@a", "middle@b > back@c", "middle@b > front@a",
		})
	})
}

// explain returns what node explain says about an id.
func (s *scene) explain(id string) *journal.Explanation {
	s.t.Helper()
	out, errOut, code := run(s.t, nil, "node", "explain", id, "-o", "json", "--registrar", s.HTTP)
	x := new(journal.Explanation)
	if code == 3 { // Not yet.
		return x
	}
	if err := json.Unmarshal([]byte(out), x); code != 0 || err != nil {
		s.t.Fatalf("explain %s: exit %d, %v\n%s%s", id, code, err, out, errOut)
	}
	return x
}

// command returns the answer of the command.
func (s *scene) command(x *journal.Explanation) answer {
	a := answer{
		Canceller: x.Canceller.String(), Reason: x.Reason, Origin: x.Origin.String(), Cause: x.Cause,
		Cancel: x.Wave.String(), Trace: x.Trace.String(), Actors: x.Actors, Contexts: x.Contexts,
	}
	for _, step := range x.Path {
		a.Hops = append(a.Hops, step.By.String()+" > "+step.Actor.String())
	}
	a.Hops = hops(a.Hops)
	return a
}

// sameByEveryID asks by whatever id somebody may have.
func (s *scene) sameByEveryID() {
	s.t.Helper()
	want := s.command(s.of)
	for what, id := range map[string]string{"cancel": s.of.Wave.String(), "trace": s.of.Trace.String(), "actor": s.of.Path[0].Actor.UUID.String()} {
		x := s.explain(id)
		if diff := cmp.Diff(want, s.command(x)); diff != "" || x.Of != what {
			s.t.Errorf("by the id of the %s, it explains a %s, otherwise:\n%s", what, x.Of, diff)
		}
	}
}

// told returns how often somebody was told of the cancel. Whoever was told already when
// another request came took no notice of that.
func (s *scene) told() (n int) {
	for _, step := range s.of.Path {
		if step.Told {
			n++
		}
	}
	return n
}

// traced waits until all of the wave's spans are there, each with its parent and, if
// all is sampled, the work that it ended, and returns all spans.
func (s *scene) traced(sink *otlpsink.Sink, sampled bool) traced {
	s.t.Helper()
	w := traced{wave: s.of.Wave.String()}
	missing := func(span otlpsink.Span) bool {
		return span.ParentID != "" && w.byID(span.ParentID).Name == "" ||
			sampled && slices.ContainsFunc(span.Links, func(l otlpsink.Link) bool { return w.byID(l.SpanID).Name == "" })
	}
	_, err := sink.WaitFor(soon(s.t), func(spans []otlpsink.Span) bool {
		w.spans = spans
		applies := w.named("cancel apply")
		return len(w.named("cancel request")) == 1 && len(applies) >= s.told() &&
			!slices.ContainsFunc(slices.Concat(applies, w.named("cancel propagate")), missing)
	})
	if err != nil {
		s.t.Fatal(err)
	}
	for _, apply := range w.named("cancel apply") {
		w.checkLinks(s.t, apply, sampled)
	}
	return w
}

// trace returns the answer of the trace about what x is about. It takes only the names
// of actors from x: spans have their uuids.
func (s *scene) trace(w traced, x *journal.Explanation) answer {
	names := make(map[any]string)
	for _, step := range x.Path {
		names[step.Actor.UUID.String()] = step.Actor.String()
	}
	request := w.named("cancel request")[0]
	text := func(span otlpsink.Span, key string) string { return fmt.Sprint(span.Attributes["tandem."+key]) }
	a := answer{Origin: text(request, "cancel.canceller"), Cause: text(request, "cancel.reason"), Cancel: w.wave, Trace: request.TraceID}
	asked := request
	actors, contexts := make(map[string]bool), make(map[string]bool)
	for _, apply := range w.named("cancel apply") {
		if apply.TraceID != request.TraceID {
			s.t.Errorf("%s of %s is in another trace", apply.Name, apply.Service)
		}
		by := text(apply, "cancel.canceller")
		if from := w.byID(apply.ParentID); from.Name == "cancel propagate" { // It was told by who was told before.
			if told := w.byID(from.ParentID); told.Name == "cancel apply" {
				by = names[text(told, "actor.id")]
			}
		}
		a.Hops = append(a.Hops, by+" > "+names[text(apply, "actor.id")])
		actors[text(apply, "actor.id")] = true
		if id, ok := apply.Attributes["tandem.context.id"].(string); ok {
			contexts[id] = true
			if id == x.ID {
				asked = apply
			}
		}
	}
	a.Canceller, a.Reason = text(asked, "cancel.canceller"), text(asked, "cancel.reason")
	a.Hops = hops(a.Hops)
	a.Actors = len(actors)
	a.Contexts = len(contexts)
	return a
}

// checkLinks asserts that who was told of the cancel in a context is linked to the work
// that this ended there and, if that is sampled, the work to the cancel.
func (w traced) checkLinks(t *testing.T, apply otlpsink.Span, sampled bool) {
	t.Helper()
	_, inContext := apply.Attributes["tandem.context.id"] // Otherwise the actor had nothing to do.
	if inContext != (len(apply.Links) == 1) {
		t.Errorf("%s of %s, %v, has links %+v", apply.Name, apply.Service, apply.Attributes, apply.Links)
	}
	for _, link := range apply.Links {
		work := w.byID(link.SpanID)
		isBack := func(l otlpsink.Link) bool {
			// If the cancel has reached the work in two ways at once, the work is linked to the first.
			isSameCancel := w.byID(l.SpanID).Name == apply.Name && l.TraceID == apply.TraceID
			return (l.SpanID == apply.SpanID || isSameCancel) && l.Attributes["tandem.link.role"] == "canceller"
		}
		hasOpened := work.Kind == "client" // Its span has ended when the context was open.
		if link.Attributes["tandem.link.role"] != "victim" || sampled != (work.Name != "") || sampled && !hasOpened && !slices.ContainsFunc(work.Links, isBack) {
			t.Errorf("%s of %s ended %q, which has links %+v", apply.Name, apply.Service, work.Name, work.Links)
		}
	}
}
