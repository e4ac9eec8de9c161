package lease

import (
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/tandem-actors/tandem/identity"
)

// maxSaved is how many lessees and held names a host leaves for the next one. More would take too long to store.
const maxSaved = 100_000

// A savedVoter is the state that a host leaves in the row (rule 24). Its times are durations from the host's stop. The
// next host counts them from its own start, which is later. The fencing numbers are covered by the row's ceiling.
type savedVoter struct {
	Wait    time.Duration `cbor:"1,keyasint,omitempty"` // It grants no new name for that long.
	Lessees []savedLessee `cbor:"2,keyasint,omitempty"`
	Ended   []savedEnd    `cbor:"3,keyasint,omitempty"` // Only for operators.
}

type savedLessee struct {
	Node  identity.NodeID `cbor:"1,keyasint"`
	Epoch uint64          `cbor:"2,keyasint"`
	Seq   uint64          `cbor:"3,keyasint"`
	Left  time.Duration   `cbor:"4,keyasint"`
	Names []savedName     `cbor:"5,keyasint,omitempty"`
}

type savedName struct {
	Name  string `cbor:"1,keyasint"`
	Fence uint64 `cbor:"2,keyasint"`
	Since int64  `cbor:"3,keyasint"` // In microseconds.
}

type savedEnd struct {
	Name   string          `cbor:"1,keyasint"`
	Holder identity.NodeID `cbor:"2,keyasint"`
	Fence  uint64          `cbor:"3,keyasint"`
	At     int64           `cbor:"4,keyasint"` // In microseconds.
	Why    string          `cbor:"5,keyasint"`
}

// save returns the state of v, which must answer no more.
func (v *voter) save(now moment) []byte {
	saved := savedVoter{Wait: max(v.ready-now.since, 0)}
	count := len(v.lessees)
	for _, s := range v.lessees {
		count += len(s.names)
	}
	for _, s := range v.lessees {
		if count > maxSaved {
			saved.Wait = max(saved.Wait, s.until-now.since)
			continue
		}
		l := savedLessee{Node: s.node, Epoch: s.epoch, Seq: s.seq, Left: s.until - now.since}
		for e := range s.names {
			l.Names = append(l.Names, savedName{e.Name, e.Fence, e.Since.UnixMicro()})
		}
		saved.Lessees = append(saved.Lessees, l)
	}
	for _, e := range v.ended {
		if last := e.Last; last.Why != "" {
			saved.Ended = append(saved.Ended, savedEnd{e.Name, last.Holder, last.Fence, last.At.UnixMicro(), last.Why})
		}
	}
	data, _ := cbor.Marshal(saved) // All of its types have an encoding.
	return data
}

// restore lets the new voter v go on from a state. It reports false, and changes nothing, if it cannot read that.
func (v *voter) restore(now moment, data []byte) bool {
	var saved savedVoter
	if len(data) > 0 && cbor.Unmarshal(data, &saved) != nil {
		return false
	}
	v.ready = now.since + saved.Wait
	for _, end := range saved.Ended {
		e := &entry{Lease: Lease{Name: end.Name, Last: EndedTerm{end.Holder, end.Fence, time.UnixMicro(end.At), end.Why}}, listed: true}
		v.names[e.Name], v.ended = e, append(v.ended, e)
	}
	for _, l := range saved.Lessees {
		s := &lessee{node: l.Node, epoch: l.Epoch, seq: l.Seq, until: now.since + l.Left, names: make(map[*entry]struct{}, len(l.Names))}
		v.lessees[l.Node.UUID] = s
		for _, n := range l.Names {
			e := v.names[n.Name]
			if e == nil {
				e = &entry{Lease: Lease{Name: n.Name}}
			}
			e.owner, e.Holder = s, s.node
			e.Fence, e.Since = n.Fence, time.UnixMicro(n.Since)
			v.names[n.Name], s.names[e] = e, struct{}{}
		}
	}
	return true
}
