package server

import (
	"errors"
	"testing"

	"github.com/tandem-actors/tandem/discovery/internal/wire"
	"github.com/tandem-actors/tandem/fault"
)

// An instance may end, and be forgotten, while a probe asks it on behalf of an operator.
func TestRegistrar_evictionOfOneWhoLeavesMeanwhileEnds(t *testing.T) {
	b, a := newBench(t, 0), newAuthor(1)
	b.hears(a)
	var got []error
	cmd := &command{evict: &EvictTarget{Node: a.head.Node.UUID}, finish: func(EvictResult, error) {}}
	b.step(input{command: cmd})
	b.wantProbes("for the operator", 1)
	b.step(input{subject: b.subjects.Log(a.head.Node.UUID.String()), Message: &wire.Message{Kind: wire.KindLeave, Update: &wire.Update{Head: a.head}}})
	b.finds(a, true, "")
	for _, o := range b.take() {
		if o.action == actFinish && o.command == cmd {
			got = append(got, o.err)
		}
	}
	if len(got) != 1 || !errors.Is(got[0], fault.ErrNotFound) {
		t.Errorf("the command ended with %v, want once, with %v", got, fault.ErrNotFound)
	}
}
