package gateway

import (
	"context"
	"crypto/sha256"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// spawnCounter starts the endpoint counter/next, which takes any argument and returns how often it has run.
func (w *world) spawnCounter() {
	var count atomic.Int32
	_, err := w.far.Spawn(w.Context(), "counter", cluster.Func[any, int32]("next").Serve(func(context.Context, any) (int32, error) {
		return count.Add(1), nil
	}))
	if err != nil {
		w.Fatal(err)
	}
}

func TestRepeat_anEqualArgumentGetsTheFirstRun(t *testing.T) {
	t.Parallel()
	w := newRegistered(t, Config{})
	other := &world{T: t, near: w.node(cluster.Config{Name: "other", Join: w.join})}
	other.serve(Config{})
	w.spawnCounter()
	const start, hasTags = "POST /v1/actors/counter/next", "Content-Type: application/json; format=tandem-values"
	for _, padding := range []string{"", strings.Repeat("x", journal.MaxRecordArgs)} { // The history lacks a large argument.
		first := `{"a":[1,2],"b":{"$set":["x","y"]},"c":"` + padding + `","$exact":1}`
		equal := `{"c":"` + padding + `","b":{"$set":["y","x"]},"a":[1,2.0],"$exact":1}`
		for _, mode := range []string{queued, "Prefer: respond-async"} {
			id := identity.New().String()
			ways := map[string][2]string{"id-reused": {start, "X-Tandem-Run: " + id}, "key-reused": {start, "Idempotency-Key: " + id}}
			for code, way := range ways {
				run := w.state(202, way[0], first, mode, way[1], hasTags).ID.String()
				other.expect(202, run, way[0], equal, mode, way[1], hasTags)
				w.expect(200, `"ok"`, "GET /v1/runs/"+run+"?wait=1m", "")
				for _, through := range []*world{w, other} {
					through.expect(202, run, way[0], equal, mode, way[1], hasTags)
					through.expect(422, code, way[0], strings.Replace(first, "[1,2]", "[2,1]", 1), mode, way[1], hasTags)
					through.expect(422, code, way[0], strings.Replace(first, "[1,2]", `["1",2]`, 1), mode, way[1], hasTags)
				}
			}
		}
	}
}

func TestRepeat_anEqualArgumentGetsTheAnswerOfTheFirstCall(t *testing.T) {
	t.Parallel()
	w := newWorld(t, Config{})
	w.spawnCounter()
	const call, digest = "POST /v1/actors/counter/next", "X-Tandem-Argument-Digest: "
	w.expect(200, "1", call, `{"a":1,"b":2}`, "Idempotency-Key: map")
	w.expect(200, "1", call, `{"b":2, "a":1}`, "Idempotency-Key: map")
	w.expect(422, "key-reused", call, `{"b":1,"a":2}`, "Idempotency-Key: map")
	w.expect(200, "2", call, `[1,2]`, "Idempotency-Key: set", digest+"one")
	w.expect(200, "2", call, `[2,1]`, "Idempotency-Key: set", digest+"one")
	w.expect(422, "key-reused", call, `[2,1]`, "Idempotency-Key: set", digest+"another")
}

// Release 0.6.0 stores and compares only the first hash.
func TestRepeat_theFirstHashIsThatOfEarlierReleases(t *testing.T) {
	t.Parallel()
	in := &runInput{Name: "shop", Endpoint: "sell"}
	in.Type, in.mode.Unattended = web.JSON, runs.Forever
	const request, body = `owner "alice" "shop" "sell" "application/json" true `, `{"b":10.0, "a":"1.0"}`
	asSent, asEarlierGo := sha256.Sum256([]byte(request+body)), sha256.Sum256([]byte(request+`{"b":10, "a":"1.0"}`))
	if got := in.hashes("alice", nil, []byte(body), "plain"); got[0] != asSent {
		t.Errorf("the hashes are %x, want %x first", got, asSent)
	}
	if got := in.hashes("alice", nil, []byte(body), "go"); !slices.Contains(got, asSent) { // As from a json.RawMessage.
		t.Errorf("the hashes for Go are %x, want %x among them", got, asSent)
	}
	asSent = sha256.Sum256([]byte(request + "{\"b\":10\t, \"a\":\"1.0\"}")) // Go hides the fraction.
	if got := in.hashes("alice", nil, []byte(body), "go"); got[0] != asEarlierGo || got[1] != asSent {
		t.Errorf("the hashes for Go are %x, want %x and %x first", got, asEarlierGo, asSent)
	}
}

func TestRepeat_largeArgumentsAreComparedByTheirBytes(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		key, format string
		limit       int
	}{{"k", "plain", maxCompared}, {"k", "go", maxComparedCheaply}, {"", "plain", maxComparedCheaply}} {
		in := new(runInput)
		in.Type, in.Key = web.JSON, tt.key
		for size, want := range map[int]int{tt.limit: 2, tt.limit + 1: 1} {
			if got := in.hashes("alice", nil, []byte(`"`+strings.Repeat("x", size-2)+`"`), tt.format); len(got) != want {
				t.Errorf("%+v: %d bytes have %d hashes, want %d", tt, size, len(got), want)
			}
		}
	}
}
