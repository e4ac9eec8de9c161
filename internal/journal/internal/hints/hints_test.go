package hints

import (
	"slices"
	"testing"

	"github.com/tandem-actors/tandem/identity"
)

func TestIndex_keepsTheNewestAndABusyGateway(t *testing.T) {
	var x Index
	first := identity.New()
	last := identity.New()
	gateway := identity.New()
	x.Add(first, identity.New(), gateway)
	for i := range 2 * maxLocations {
		opener := identity.New()
		if i%maxOpeners == 0 {
			opener = gateway
		}
		x.Add(identity.New(), identity.New(), opener)
	}
	x.Add(last, first, first)
	if x.Nodes(first) != nil || !slices.Contains(x.Nodes(last), first) {
		t.Errorf("the oldest id has the nodes %v, and the newest %v", x.Nodes(first), x.Nodes(last))
	}
	if openers := x.Openers(); len(openers) > 2*maxOpeners || !slices.Contains(openers, gateway) || slices.Contains(openers, first) {
		t.Errorf("%d openers, want a bounded number with the gateway, and without a node that calls itself", len(openers))
	}
	x.Remove(last)
	if x.Nodes(last) != nil {
		t.Error("a removed id is known")
	}
}

func TestSearch_asksAllUnlessAnswersRuleOutOtherNodes(t *testing.T) {
	var nodes []identity.NodeID
	for _, name := range []string{"gateway", "worker", "second", "other"} {
		nodes = append(nodes, identity.NodeID{Name: name, UUID: identity.New()})
	}
	gateway := nodes[0].UUID
	worker := nodes[1].UUID
	second := nodes[2].UUID
	works := Answer{Openers: []identity.UUID{gateway}}
	opens := func(callees ...identity.UUID) Answer { return Answer{IsOpener: true, Callees: callees} }
	for name, tc := range map[string]struct {
		isSeen  bool // Otherwise only the gateway is known.
		answers map[string]Answer
		silent  string
		asked   int // Less than all means that the search is complete.
	}{
		"a job":                 {true, map[string]Answer{"gateway": opens(worker), "worker": works}, "", 2},
		"a job without a hint":  {false, map[string]Answer{"gateway": opens(worker), "worker": works}, "", 2},
		"a second context":      {true, map[string]Answer{"gateway": opens(worker, second), "worker": works, "second": works}, "", 3},
		"a context":             {true, map[string]Answer{"worker": {HasContext: true}}, "gateway", 2},
		"a job that has ended":  {true, nil, "", 4},
		"an earlier opener":     {true, map[string]Answer{"gateway": works, "worker": works}, "", 4},
		"a silent opener":       {true, map[string]Answer{"worker": works}, "gateway", 4},
		"a silent callee":       {true, map[string]Answer{"gateway": opens(worker, second), "worker": works}, "second", 4},
		"an unknown callee":     {true, map[string]Answer{"gateway": opens(worker, identity.New()), "worker": works}, "", 4},
		"an opening on its way": {false, map[string]Answer{"gateway": opens(worker)}, "", 4},
	} {
		var x Index
		id, asked := identity.New(), 0
		x.AddOpener(gateway)
		if tc.isSeen {
			x.Add(id, worker, gateway)
		}
		isComplete := x.Search(id, nodes, func(some []identity.NodeID) (answers []Answer) {
			for _, n := range some {
				a := tc.answers[n.Name]
				asked, a.Node = asked+1, n.UUID
				if n.Name != tc.silent {
					answers = append(answers, a)
				}
			}
			return answers
		})
		if asked != tc.asked || isComplete != (tc.asked < len(nodes)) {
			t.Errorf("%s: asked %d nodes, want %d; complete: %t", name, asked, tc.asked, isComplete)
		}
	}
}
