package machines

import (
	"bytes"
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/namespace"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/link/hedge"
	"github.com/tandem-actors/tandem/internal/runproto/owners"
	"github.com/tandem-actors/tandem/transport"
)

// The inboxes of two clients of the broker. Their ids leave room for unknown ones before, between and after them.
var (
	trustedNode, machineNode   = identity.UUID{2}, identity.UUID{4}
	trustedInbox, machineInbox = inboxOf(trustedNode), inboxOf(machineNode)
)

func inboxOf(node identity.UUID) string { return transport.InboxPrefix + node.String() + ".1" }

// statusRequest is a request that only trusted nodes may send.
var statusRequest = queue.Marshal(wireRequest{Status: true})

// A gate is a guard whose senders are clients of another server. It is also the bus of that guard.
type gate struct {
	*transport.MemoryBus
	t        *testing.T
	guard    *Guard
	isNeeded bool
	excluded string // A login for which no machine may work.
	lookups  atomic.Int64
	claims   atomic.Int64 // How often a node was asked whether it works for an owner.
	answers  chan []byte
}

func (g *gate) Request(ctx context.Context, subject string, data []byte) ([]byte, error) {
	if subject == g.guard.lookupSubject() {
		g.lookups.Add(1)
	} else {
		g.claims.Add(1)
	}
	return g.MemoryBus.Request(ctx, subject, data)
}

func atGate(t *testing.T, test func(*gate)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := &gate{MemoryBus: transport.NewMemory().Attach(), t: t, isNeeded: true, answers: make(chan []byte, 1)}
		t.Cleanup(func() { g.Close() })
		start := func(labels ...string) *Guard {
			guard, err := StartGuard(g, GuardConfig{
				Realm: "default", Broker: &server{labels: labels}, Logger: slog.New(slog.DiscardHandler),
				IsNeeded:  func() bool { return g.isNeeded },
				IsTokenOf: func(owner, origin string) bool { return origin == "token of "+owner },
				AccessOf: func(owner string) owners.Access {
					switch owner {
					case g.excluded:
						return owners.ClosedLogin
					case "go":
						return owners.Closed
					}
					return owners.Open
				},
			})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(guard.Close)
			return guard
		}
		start(Login{Node: trustedNode}.Label(), Login{machineNode, "hash"}.Label())
		g.guard = start()
		g.Subscribe(transport.InboxPrefix+"*.1", "", func(_, _ string, data []byte) { g.answers <- data })
		test(g)
	})
}

// ask returns what the handler of topic gets, and what the guard answers by itself.
func (g *gate) ask(topic, inbox string, question []byte) (handled, answer []byte) {
	subject := namespace.Of("default") + "api." + topic
	pattern := subject
	if topic == queueTopic {
		// The subject names the node, so that the inbox can be that of a trusted one, and must not count.
		node, _, _ := strings.Cut(strings.TrimPrefix(inbox, transport.InboxPrefix), ".")
		pattern, inbox = queue.AllSubjects("default"), trustedInbox
		subject = strings.TrimSuffix(pattern, "*") + node
	}
	g.guard.Protect(pattern, func(_, _ string, data []byte) { handled = data })(subject, inbox, question)
	time.Sleep(lookupTimeout)
	synctest.Wait()
	if len(g.answers) > 0 {
		answer = <-g.answers
	}
	return handled, answer
}

// want checks that a question is "handled" as it is, "refused" with the reason, "closed" by operators, or "dropped".
func (g *gate) want(want, topic, inbox string, question []byte) {
	g.t.Helper()
	handled, answer := g.ask(topic, inbox, question)
	is := map[string]bool{
		"handled": bytes.Equal(handled, question) && answer == nil,
		"refused": handled == nil && bytes.Contains(answer, []byte(whyRefused)),
		"closed":  handled == nil && bytes.Contains(answer, []byte("add the line "+g.excluded+" to the file keys/owners")),
		"dropped": handled == nil && answer == nil,
	}
	if !is[want] {
		g.t.Errorf("%s from %q: the handler gets %x, and the answer is %q; want it %s", topic, inbox, handled, answer, want)
	}
}

func (g *gate) wantLookups(want int64) {
	g.t.Helper()
	if got := g.lookups.Load(); got != want {
		g.t.Errorf("the guard has looked up %d senders, want %d", got, want)
	}
}

func TestGuard_M1_refusesOnlyMachinesAndSaysWhy(t *testing.T) {
	atGate(t, func(g *gate) {
		open := strings.Fields("find list diff directory lease holder dashboard token no-queue")
		for _, topic := range append(Topics(), queueTopic) {
			g.want("handled", topic, trustedInbox, []byte("abcdef12"))
			if slices.Contains(open, strings.TrimSuffix(topic, hedge.ToAll)) {
				g.want("handled", topic, machineInbox, []byte("abcdef12"))
			} else {
				g.want("refused", topic, machineInbox, []byte("abcdef12"))
			}
		}
		g.wantLookups(2) // Once for each sender.
	})
}

func TestGuard_M1_letsNoMachineDeclareRunsLost(t *testing.T) {
	atGate(t, func(g *gate) {
		loss := queue.Marshal(wireRequest{Loss: &queue.Loss{Node: trustedNode}})
		g.want("handled", "queue", trustedInbox, loss)
		handled, data := g.ask("queue", machineInbox, loss)
		var a queue.Answer
		err := queue.Unmarshal(data, &a)
		if handled != nil || a.Refusal != queue.NotAllowed {
			g.t.Errorf("the dispatcher gets %x, and the machine %+v, %v", handled, a, err)
		}
	})
}

func TestGuard_M1_dropsTheQuestionsOfUnknownSenders(t *testing.T) {
	atGate(t, func(g *gate) {
		for _, inbox := range []string{"", trustedNode.String() + ".1", transport.InboxPrefix + "text.1"} {
			g.want("dropped", "owned", inbox, []byte("alice"))
		}
		g.want("dropped", "owned", inboxOf(identity.UUID{}), []byte("alice"))
		g.want("dropped", "queue", transport.InboxPrefix+"text.1", statusRequest)
		g.want("handled", "queue", inboxOf(identity.UUID{}), statusRequest) // A registrar.
		g.wantLookups(0)
		for _, node := range []identity.UUID{{1}, {3}, {5}} {
			g.want("dropped", "queue", inboxOf(node), statusRequest)
		}
	})
}

func TestGuard_passesAllowedQuestionsWithoutALookup(t *testing.T) {
	atGate(t, func(g *gate) {
		g.want("handled", "queue", machineInbox, queue.Marshal(wireRequest{Exchange: new(queue.Exchange)}))
		g.want("handled", "locate", machineInbox, []byte(identity.New().String()))
		g.isNeeded = false
		g.want("handled", "queue", machineInbox, statusRequest)
		g.wantLookups(0)
	})
}

func TestGuard_M1_narrowsOnlyWhatNodesAskTheHistory(t *testing.T) {
	atGate(t, func(g *gate) {
		narrow := func(q journal.RunQuery) *journal.RunQuery {
			handled, _ := g.ask("history", machineInbox, queue.Marshal(journal.HistoryQuestion{Runs: &q}))
			var got journal.HistoryQuestion
			if err := queue.Unmarshal(handled, &got); err != nil {
				g.t.Fatalf("the handler does not get %+v: %v", q, err)
			}
			return got.Runs
		}
		run := journal.Run{ID: identity.New()}
		if q := narrow(journal.RunQuery{Limit: 1}); q.Selects(&run) {
			g.t.Errorf("the question for the nodes that keep runs becomes %+v", q)
		}
		if q := narrow(journal.RunQuery{ID: run.ID.String(), Waits: true}); q.Waits || !q.Selects(&run) {
			g.t.Errorf("the question why a run waits becomes %+v", q)
		}
		g.want("refused", "history", machineInbox, queue.Marshal(journal.HistoryQuestion{Runs: &journal.RunQuery{Limit: 2}}))
		g.want("refused", "work", machineInbox, queue.Marshal(journal.HistoryQuestion{Runs: &journal.RunQuery{Limit: 1}}))
	})
}

func TestGuard_M1_tellsAMachineOfItsRunButNotWhyItWaits(t *testing.T) {
	atGate(t, func(g *gate) {
		id := identity.New().String()
		handled, answer := g.ask("history", machineInbox, queue.Marshal(journal.HistoryQuestion{Runs: &journal.RunQuery{ID: id, Waits: true}}))
		if !bytes.Equal(handled, queue.Marshal(journal.HistoryQuestion{Runs: &journal.RunQuery{ID: id}})) || answer != nil {
			g.t.Errorf("the handler gets %x, and the answer is %q", handled, answer)
		}
	})
}

func TestGuard_limitsTheQuestionsThatWait(t *testing.T) {
	atGate(t, func(g *gate) {
		subject := queue.Subject("default", identity.UUID{1})
		handle := g.guard.Protect(queue.AllSubjects("default"), func(string, string, []byte) { g.t.Error("an unknown sender gets through") })
		for range maxLookups + 1 {
			handle(subject, inboxOf(identity.UUID{1}), statusRequest)
		}
		time.Sleep(2 * lookupTimeout)
		g.wantLookups(maxLookups)
		g.want("handled", "queue", trustedInbox, statusRequest)
	})
}

func TestGuard_answersNothingAfterClose(t *testing.T) {
	atGate(t, func(g *gate) {
		g.want("refused", "queue", machineInbox, statusRequest)
		g.guard.Close()
		g.want("dropped", "queue", machineInbox, statusRequest)
	})
}

func TestGuard_M8_opensOnlyTheOwnersThatANodeNames(t *testing.T) {
	atGate(t, func(g *gate) {
		type fields = map[int]any
		wantAll := func(want, by string) {
			g.want(want, "owned", machineInbox, []byte(by))
			for topic, questions := range map[string][]any{
				"work":     {by},
				"explain":  {fields{1: "abcdef12", 2: by}},
				"batches":  {fields{2: fields{2: by}, 5: "shop"}, fields{3: fields{1: fields{3: by}}}, fields{4: "abcdef12", 5: by}},
				"failures": {fields{2: map[string]string{"By": by}}},
				"history":  {journal.HistoryQuestion{Runs: &journal.RunQuery{By: by, Waits: true}}},
				"ids":      {runs.IDQuestion{ID: "abcdef12", RunOwner: "shop", BatchOwner: by}},
				"queue": {
					wireRequest{Cancel: &queue.Cancel{Owner: by}},
					wireRequest{Batch: &queue.BatchChange{Owner: by}},
					wireRequest{Size: &queue.Size{Owner: by}},
					wireRequest{Schedule: &queue.ScheduleRequest{Action: queue.ListSchedules, Key: queue.ScheduleKey{Owner: by}}},
				},
			} {
				for _, q := range questions {
					g.want(want, topic, machineInbox, queue.Marshal(q))
				}
			}
		}
		wantAll("refused", "shop")
		for owner, node := range map[string]identity.UUID{"shop": machineNode, "ann": {5}} {
			if _, err := owners.Claim(g, "default", node, owner); err != nil {
				g.t.Fatal(err)
			}
		}
		for by, want := range map[string]string{"shop": "handled", "shop/ann": "handled", "ann": "refused", "shops": "refused", "": "refused"} {
			wantAll(want, by)
		}
		g.want("refused", "queue", machineInbox, queue.Marshal(wireRequest{Release: &queue.Selection{Owner: "shop"}}))
		g.want("refused", "queue", machineInbox, queue.Marshal(wireRequest{Cancel: &queue.Cancel{Owner: "shop"}, Status: true}))
		g.excluded = "shop"
		wantAll("closed", "shop")
	})
}

// claim lets the node of the machine name an owner.
func (g *gate) claim(owner string) {
	g.t.Helper()
	if _, err := owners.Claim(g, "default", machineNode, owner); err != nil {
		g.t.Fatal(err)
	}
}

func TestGuard_M8_asksANodeOnceForEachOwner(t *testing.T) {
	atGate(t, func(g *gate) {
		g.claim("shop")
		for range 3 {
			g.want("handled", "owned", machineInbox, []byte("shop"))
		}
		if got := g.claims.Load(); got != 1 {
			g.t.Errorf("the node was asked %d times", got)
		}
	})
}

func TestGuard_M8_opensNoWorkOfAnUnnamedToken(t *testing.T) {
	atGate(t, func(g *gate) {
		g.claim("token-1234")
		g.want("refused", "owned", machineInbox, []byte("token-1234"))
	})
}

func TestGuard_M8_refusesAQuestionThatItCanReadOnlyInPart(t *testing.T) {
	atGate(t, func(g *gate) {
		const by, limit = 2, 5 // Keys of a [journal.RunQuery].
		g.claim("shop")
		g.want("handled", "history", machineInbox, queue.Marshal(map[int]any{1: map[int]any{by: "shop", limit: 1}}))
		g.want("refused", "history", machineInbox, queue.Marshal(map[int]any{1: map[int]any{by: "shop", limit: "no number"}}))
	})
}

func TestGuard_M8_opensOnlyTheSchedulesOfTheDefaultOwner(t *testing.T) {
	list := func(owner string) *queue.ScheduleRequest {
		return &queue.ScheduleRequest{Action: queue.ListSchedules, Key: queue.ScheduleKey{Owner: owner}}
	}
	put := func(owner, by string) *queue.ScheduleRequest {
		r := list("go")
		r.Action, r.Put = queue.PutSchedule, new(queue.Schedule)
		r.Put.Owner, r.Put.Template.Record.Run.By = owner, by
		return r
	}
	declared := put("go", "go")
	declared.Put.Name = "scans/nightly"
	atGate(t, func(g *gate) {
		for r, want := range map[*queue.ScheduleRequest]string{
			declared: "refused", {Action: queue.PutSchedule}: "refused",
			list("go"): "handled", list(""): "refused", list("alice"): "refused",
			put("go", "go/ann"): "handled", put("alice", "go"): "refused", put("go", "alice"): "refused",
		} {
			g.want(want, "queue", machineInbox, queue.Marshal(wireRequest{Schedule: r}))
		}
		g.want("refused", "queue", machineInbox, queue.Marshal(wireRequest{Schedule: list("go"), Status: true}))
		g.want("refused", "history", machineInbox, queue.Marshal(journal.HistoryQuestion{Runs: &journal.RunQuery{By: "go"}}))
		// The history would drop the key that makes this a request about schedules.
		g.want("refused", "history", machineInbox, queue.Marshal(map[int]any{1: journal.RunQuery{By: "go"}, 40: list("go")}))
		g.want("refused", "failures", machineInbox, queue.Marshal(map[int]any{2: map[string]string{"By": "go"}, 40: list("go")}))
		g.excluded = "go"
		g.want("closed", "queue", machineInbox, queue.Marshal(wireRequest{Schedule: list("go")}))
		g.want("closed", "queue", machineInbox, queue.Marshal(wireRequest{Schedule: put("go", "go/ann")}))
	})
}

// Other handlers drop the key of the schedules, and would answer the rest with the rights of the default owner.
func TestGuard_M8_takesOnlyTheQueueForAskedAboutSchedules(t *testing.T) {
	t.Parallel()
	question := queue.Marshal(wireRequest{Schedule: &queue.ScheduleRequest{Action: queue.ListSchedules}})
	for topic := range rules() {
		if got := isAboutSchedules(topic, question); got != (topic == "queue") {
			t.Errorf("a question to %s is about schedules: %v", topic, got)
		}
	}
}

func TestGuard_M9_trustsTheNodeOfARegistrar(t *testing.T) {
	atGate(t, func(g *gate) {
		g.guard.Vouch(identity.UUID{3})
		g.want("handled", "queue", inboxOf(identity.UUID{3}), statusRequest)
		g.want("dropped", "queue", inboxOf(identity.UUID{5}), statusRequest)
	})
}

func TestGuard_M9_saysWhichNodeNeedsAProofForAName(t *testing.T) {
	atGate(t, func(g *gate) {
		g.excluded = "ann"
		if err := ServeNames(g, "default", g.guard); err != nil {
			g.t.Fatal(err)
		}
		for _, c := range []struct {
			asker         identity.UUID
			owner, origin string
			want          queue.NameAnswer
		}{
			{trustedNode, "ann", "", queue.AnyName},
			{machineNode, "shop", "", queue.OpenName},
			{machineNode, "ann", "token of ann", queue.ByToken},
			{machineNode, "ann", "token of bob", queue.NeedsARun},
			{identity.UUID{3}, "ann", "", ""},
		} {
			q := queue.NameQuestion{Proof: queue.Proof{Asker: c.asker, Origin: c.origin}, Owner: c.owner}
			ctx, stop := context.WithTimeout(g.t.Context(), 2*lookupTimeout)
			got, err := g.MemoryBus.Request(ctx, queue.NameSubject("default", trustedNode.String()), queue.Marshal(q))
			stop()
			if queue.NameAnswer(got) != c.want {
				g.t.Errorf("%+v: the answer is %q, %v", c, got, err)
			}
		}
	})
}
