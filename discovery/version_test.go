package discovery

import (
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"
)

// A dialect rewrites outgoing messages, so that they look like those of another release. Nil changes nothing.
type dialect func(m map[uint64]any)

func (r dialect) write(data []byte) []byte {
	if r == nil || len(data) == 0 {
		return data
	}
	var m map[uint64]any
	if err := cbor.Unmarshal(data, &m); err != nil {
		panic(err)
	}
	r(m)
	return marshal(m)
}

// A later release may add fields and kinds of messages. Nodes and registrars of this release ignore them.
func TestVersions_moreFieldsAndKinds(t *testing.T) {
	inBubble(t, func(w *world) {
		w.release = func(m map[uint64]any) { m[99] = map[uint64]any{1: "new"} }
		r, n := w.registrar(nil), w.node("next")
		w.release = nil
		bob := n.register("bob")
		m := w.node("m")
		eve := m.register("eve")
		for _, n := range []*testNode{n, m} {
			n.wantFound("bob", bob)
			n.wantFound("eve", eve)
		}
		next := (&message{Kind: 99}).Encode()
		for _, subject := range []string{m.subjects.Probe(m.cfg.Node.UUID), m.subjects.Node(), m.subjects.Log(m.cfg.Node.UUID.String()), m.subjects.Evidence()} {
			if err := m.cfg.Bus.Publish(subject, "", next); err != nil {
				w.Error(err)
			}
		}
		wait(time.Second)
		m.wantFound("bob", bob)
		if s := r.Status(); s.Malformed != 0 || s.Dropped != 0 {
			w.Errorf("the registrar has refused something: %+v", s)
		}
	})
}
