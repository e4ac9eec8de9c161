package gateway

import (
	"encoding/binary"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
)

func TestRuns_anIDStartsOneRunOfOneOwner(t *testing.T) {
	t.Parallel()
	cfg := Config{Tokens: people(t)}
	w := newRegistered(t, cfg)
	other := &world{T: t, near: w.node(cluster.Config{Name: "other", Join: w.join})}
	other.serve(cfg)
	modes := []string{queued, "Prefer: respond-async"}
	for _, mode := range modes {
		id := identity.New().String()
		start := "POST /v1/actors/math/double?run=" + id
		w.expect(404, "endpoint-not-found", "POST /v1/actors/math/none?run="+id, "", mode, as("alice"))
		for _, through := range []*world{w, other, w} {
			through.expect(202, id, start, "21", mode, as("alice"))
		}
		for _, mode := range modes {
			other.expect(422, "id-reused", start, "22", mode, as("alice"))
			other.expect(422, "id-reused", start, "21", mode, as("bob"))
			other.expect(422, "id-reused", start, "21", mode, as("bob"), "Idempotency-Key: k")
		}
	}
	if list := w.list("", as("alice")); len(list.Runs) != 2 {
		t.Errorf("alice has the runs %+v", list.Runs)
	}
}

func TestRuns_anIDMustBeRecent(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{Insecure: true})
	in := func(d time.Duration) string {
		id := identity.New()
		binary.BigEndian.PutUint64(id[:], uint64(time.Now().Add(d).UnixMilli())<<16|0x7000)
		return id.String()
	}
	for id, want := range map[string]string{
		"3f2a91c4":                             "version 7",
		"3f2a91c4-0000-4000-8000-000000000001": "version 7",
		in(time.Hour):                          "ahead",
		in(-2 * time.Hour):                     "the limit is",
		in(-time.Hour / 2):                     "older than the history",
	} {
		w.expect(422, want, "POST /v1/actors/math/double?run="+id, "1", queued)
	}
	w.expect(422, "only a run", "POST /v1/actors/math/double?run="+in(0), "1")
}
