package store

import (
	"testing"
	"time"
)

// without returns the file with zeros in place of the first page of a bucket.
func (m image) without(name []byte) []byte {
	data, _, g := m.root(name)
	clear(g[:pageHeader])
	return data
}

func TestSalvage_S16_countsRunsWithoutTheirBodiesUntilTheyAreMended(t *testing.T) {
	m := newImage(t)
	inBubble(t, func(t *testing.T) {
		s, _, _ := openWith(t, m.without(bucketBodies))
		for range 2 {
			if pass(time.Second); len(s.Missing(1000)) != len(m.runs) || s.Status().Lost == 0 || countKept(s, m.runs) != len(m.runs) {
				t.Fatalf("%d runs are missing, and the status is %+v", len(s.Missing(1000)), s.Status())
			}
			check(t, s.Close())
			s = open(t, s.cfg)
		}
		for _, e := range m.runs {
			s.Put([]*Entry{aged(e, time.Second)}, nil)
		}
		pass(time.Second)
		for _, e := range m.runs {
			if r := s.Get(e.ID()).Record; r.Result == nil || r.NoResult {
				t.Fatalf("its copy has not mended %+v", r)
			}
		}
		wantProblem(t, s, "")
	})
}
