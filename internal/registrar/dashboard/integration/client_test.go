package integration_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	tandemjob "github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/job/runs/manager"
	"github.com/tandem-actors/tandem/internal/journal"
	basework "github.com/tandem-actors/tandem/internal/protocol/work"
	"github.com/tandem-actors/tandem/internal/registrar/daemon"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// A script says what the endpoint play does: it sends Say, Times times, and then fails, waits or returns Result.
type script struct {
	Say    string `json:"say,omitempty"`
	Times  int    `json:"times,omitempty"`
	Fail   string `json:"fail,omitempty"`
	Wait   bool   `json:"wait,omitempty"`
	Slow   bool   `json:"slow,omitempty"`   // After a cancel, it ends only with the test.
	Result int    `json:"result,omitempty"` // The length of the result.
}

const play = cluster.Task[script, cluster.None, cluster.None, string, string]("play")

// A keyError has a type and a stack trace, like an exception of a worker.
type keyError struct{ error }

func (keyError) ErrorType() string { return "KeyError" }
func (keyError) Trace() string     { return "in look_up_size" }

func (o *office) play(ctx context.Context, c *cluster.Child[cluster.None, cluster.None, string], s script) (string, error) {
	if err := c.Started(ctx, cluster.None{}); err != nil {
		return "", err
	}
	if basework.OriginOf(ctx) != "" {
		o.hasOrigin.Store(true)
	}
	for i := range s.Times {
		if err := c.Send(ctx, fmt.Sprint(s.Say, " ", i)); err != nil {
			return "", err
		}
	}
	switch {
	case s.Fail != "":
		return "", keyError{errors.New(s.Fail)}
	case s.Wait:
		<-ctx.Done()
		if s.Slow {
			<-o.Context().Done()
		}
		return "", context.Cause(ctx)
	}
	return strings.Repeat("r", s.Result), nil
}

// An office is a registrar with keys and actions, and a node that keeps runs and has the actor player.
type office struct {
	*world
	keys string
	node *cluster.Node

	hasOrigin atomic.Bool // A job of player has named the token that has started it.
}

// newOffice starts an office. It makes the tokens first, which are named after their users.
func newOffice(t *testing.T, scopes map[string][]keys.Scope) (*office, map[string]visitor) {
	t.Helper()
	o := &office{keys: filepath.Join(t.TempDir(), "keys")}
	if err := keys.Create(o.keys); err != nil {
		t.Fatal(err)
	}
	users := make(map[string]visitor)
	for name, all := range scopes {
		token, err := keys.AddToken(o.keys, name, all...)
		if err != nil {
			t.Fatal(err)
		}
		users[name] = visitor{o, token}
	}
	o.world = newWorld(t, daemon.Config{Keys: o.keys, Actions: true, TraceURL: "http://127.0.0.1/trace/{trace_id}"})
	n, err := cluster.Start(testkit.Soon(t), cluster.Config{Name: "one", Join: o.NATSURL, Keys: o.keys, CancelGrace: testTimeout})
	if err != nil {
		t.Fatal(err)
	}
	m, err := manager.New(n, manager.Limits{}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		m.Stop(errors.New("the test is over"))
		_ = n.Close()
		m.Wait()
	})
	if _, err := n.Spawn(t.Context(), "player", play.Serve(o.play)); err != nil {
		t.Fatal(err)
	}
	o.node = n
	return o, users
}

// idEnding returns a new id with these last digits.
func idEnding(digits string) (id identity.UUID) {
	text := identity.New().String()
	_ = id.UnmarshalText([]byte(text[:len(text)-len(digits)] + digits)) // The tests give hex digits.
	return id
}

// run starts a run of s with that id, and waits for its end unless s waits.
func (o *office) run(by string, id, batch identity.UUID, s script) string {
	o.Helper()
	ctx, stop := context.WithTimeout(o.Context(), testTimeout)
	defer stop()
	p, err := o.node.WaitFor(ctx, "player")
	if err != nil {
		o.Fatal(err)
	}
	arg, _ := json.Marshal(s) // A script can be encoded.
	client := runs.Client{Node: o.node}
	run, err := client.Starter().Start(o.node.Internal(door.Key{}).As(ctx, by, id), p, tandemjob.Spec{Endpoint: "play", Arg: arg, Unattended: runs.Forever, Options: runopt.Options{Label: "of " + by}, Batch: batch, NoInput: true})
	if err == nil && !s.Wait {
		_, err = client.Attacher().Await(ctx, run, testTimeout)
		o.until("the record of the end", func() bool {
			record, _ := client.Record(ctx, run)
			return record.Run.IsOver() && !record.Partial
		})
	}
	if err != nil {
		o.Fatal(err)
	}
	return id.String()
}

func (o *office) until(what string, is func() bool) {
	o.Helper()
	for deadline := time.Now().Add(testTimeout); !is(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			o.Fatalf("waited in vain for %s", what)
		}
	}
}

// state returns the run with that id, as its node has it.
func (o *office) state(id string) journal.Run {
	o.Helper()
	run, err := runs.Client{Node: o.node}.Find(o.Context(), id)
	if err != nil {
		o.Fatal(err)
	}
	return run
}

// A visitor sends requests with a token.
type visitor struct {
	*office
	token string
}

// ask sends a GET, or a POST if there is a body. It asks again while a registrar that has just started is in doubt.
func (v visitor) ask(path, body string) (status int, answer string) {
	v.Helper()
	method := http.MethodGet
	if body != "" {
		method = http.MethodPost
	}
	v.until("an answer without a doubt from "+path, func() bool {
		r, err := http.NewRequestWithContext(v.Context(), method, v.HTTPURL+"/"+path, strings.NewReader(body))
		if err != nil {
			v.Fatal(err)
		}
		r.Header.Set("Authorization", "Bearer "+v.token)
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			v.Fatal(err)
		}
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		if err != nil {
			v.Fatal(err)
		}
		status, answer = resp.StatusCode, string(text)
		return !strings.Contains(answer, "has just started")
	})
	return status, answer
}

// expect checks the status of an answer, and that it has all parts. It returns the answer.
func (v visitor) expect(path, body string, status int, parts ...string) string {
	v.Helper()
	got, answer := v.ask(path, body)
	if got != status {
		v.Errorf("%.5s at %s: %d, %.500s, want %d", v.token, path, got, answer, status)
	}
	for _, part := range parts {
		if !strings.Contains(answer, part) {
			v.Errorf("%.5s at %s: %.1000s lacks %.200s", v.token, path, answer, part)
		}
	}
	return answer
}

// await waits until the answer at path has part.
func (v visitor) await(path, part string) {
	v.Helper()
	v.until(part+" at "+path, func() bool {
		_, answer := v.ask(path, "")
		return strings.Contains(answer, part)
	})
}

// read decodes the answer at path.
func read[T any](v visitor, path string) (answer T) {
	v.Helper()
	if err := json.Unmarshal([]byte(v.expect(path, "", http.StatusOK)), &answer); err != nil {
		v.Fatal(err)
	}
	return answer
}
