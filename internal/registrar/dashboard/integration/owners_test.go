package integration_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/dashboard"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

const because = `{"reason":"enough"}`

// ownWork has the ids of the work of one owner. Their last digits are the same for all owners.
type ownWork struct{ ok, failed, open, inShared, job, batch string }

func (w ownWork) all() []string { return []string{w.ok, w.failed, w.open, w.inShared, w.job, w.batch} }

// work starts all kinds of work for by. Each text has that name.
func (o *office) work(by string, shared identity.UUID) ownWork {
	o.Helper()
	batch, job := idEnding("bbbbbb01"), idEnding("cccccc01")
	ctx, end, err := o.node.Internal(door.Key{}).BeginRequest(o.Context(), by, job)
	if err != nil {
		o.Fatal(err)
	}
	begun := make(chan struct{})
	o.jobs.Go(func() {
		defer end()
		_, _ = play.Open(ctx, o.node.Named("player"), script{Wait: true}, func(ctx context.Context, c *cluster.Parent[cluster.None, string, string], _ cluster.None) error {
			close(begun)
			for _, err := range c.All(ctx) {
				return err
			}
			return nil
		})
	})
	<-begun
	return ownWork{
		ok:       o.run(by, idEnding("aaaaaa01"), batch, script{Say: by, Times: 2, Result: 3}),
		failed:   o.run(by+"/friend", idEnding("aaaaaa02"), shared, script{Fail: "secret of " + by}),
		open:     o.run(by, idEnding("aaaaaa03"), batch, script{Say: by, Times: 1, Wait: true}),
		inShared: o.run(by, idEnding("aaaaaa04"), shared, script{Wait: true}),
		job:      job.String(), batch: batch.String(),
	}
}

// sweep sends every request with that method for each id, and returns the answers without the id.
func (v visitor) sweep(method string, ids ...string) (answers []string) {
	v.Helper()
	for _, pattern := range slices.Sorted(slices.Values(dashboard.Patterns())) {
		path, ok := strings.CutPrefix(pattern, method+" /")
		if !ok || !strings.HasPrefix(path, "dashboard/") || strings.Contains(path, "{file") {
			continue
		}
		for _, id := range ids {
			body, query := "", "?text="+id
			if method == "POST" {
				body, query = fmt.Sprintf(`{"reason":"enough","also":["canceled"],"ids":[%q]}`, id), ""
			}
			status, answer := v.ask(strings.Replace(path, "{id}", id, 1)+query, body)
			if path != "dashboard/me" { // It has the time.
				answers = append(answers, fmt.Sprint(pattern, " ", status, " ", strings.ReplaceAll(answer, id, "ID")))
			}
		}
	}
	return answers
}

func TestOwners_getNothingOfEachOther(t *testing.T) {
	t.Parallel()
	o, users := newOffice(t, map[string][]keys.Scope{"alice": {keys.Call}, "robert": {keys.Call}, "root": {keys.Admin}})
	alice, shared := users["alice"], identity.New()
	his, hers := o.work("robert", shared), o.work("alice", shared)
	check := func(when string) {
		t.Helper()
		answers := alice.sweep("GET", slices.Concat(hers.all(), []string{shared.String(), "aaaaaa01", "aaaaaa04", "bbbbbb01", "cccccc01"})...)
		for _, query := range []string{"", "by=robert", "label=of+robert", "batch=" + shared.String(), "batch=" + his.batch, "text=secret", "actor=player"} {
			answers = append(answers, alice.expect("dashboard/runs?"+query, "", 200))
		}
		for _, answer := range answers {
			for _, secret := range append(his.all(), "robert") {
				if strings.Contains(answer, secret) {
					t.Errorf("%s, alice gets %s in %s", when, secret, answer)
				}
			}
		}
	}
	check("at first")
	alice.await("dashboard/totals", `{"running":{"n":3},"waiting":{"n":0},"failed":{"n":1}}`)

	// His work looks exactly like work that does not exist.
	for _, method := range []string{"GET", "POST"} {
		want := alice.sweep(method, identity.New().String())
		for _, id := range his.all() {
			for i, got := range alice.sweep(method, id) {
				if got != want[i] {
					t.Errorf("for his id, alice gets %s, want %s", got, want[i])
				}
			}
		}
	}

	// His work neither hides hers nor makes her digits ambiguous.
	users["root"].expect("dashboard/runs/aaaaaa01", "", 409)
	alice.expect("dashboard/runs/aaaaaa01", "", 200, hers.ok)
	alice.expect("dashboard/batches/bbbbbb01", "", 200, hers.batch)
	alice.expect("dashboard/batches/"+shared.String(), "", 200, `"total":2`, "KeyError: secret of alice")
	alice.expect("dashboard/explain/cccccc01", "", 200, hers.job)
	alice.expect("dashboard/work", "", 200, hers.job)
	alice.expect("dashboard/cancel/aaaaaa03", because, 204)
	alice.expect("dashboard/cancel/cccccc01", because, 204)
	alice.expect("dashboard/batches/"+shared.String()+"/retry", "{}", 200, `"queued":1`)
	alice.expect("dashboard/batches/"+shared.String()+"/cancel", because, 200)
	player, err := o.node.Find(t.Context(), "player")
	if err != nil {
		t.Fatal(err)
	}
	alice.expect("dashboard/cancel/"+player.ID().UUID.String(), `{"reason":"enough","all":true}`, 404)
	for id, want := range map[string]string{his.open: journal.RunRunning, his.inShared: journal.RunRunning, hers.open: journal.RunCanceled, hers.inShared: journal.RunCanceled} {
		if got := o.state(id); got.State != want {
			t.Errorf("the run of %s is %s, want %s", got.By, got.State, want)
		}
	}
	users["robert"].expect("dashboard/work", "", 200, his.job)
	users["robert"].expect("dashboard/batches/"+shared.String(), "", 200, `"total":2`, `"repeated":0`)

	// He cancels the same batch. Then one cancel reaches runs of both.
	users["robert"].expect("dashboard/batches/"+shared.String()+"/cancel", `{"reason":"robert is tired"}`, 200, `"canceled":1`)
	hers.open = o.run("alice", identity.New(), identity.UUID{}, script{Wait: true})
	users["root"].expect("dashboard/runs/cancel", fmt.Sprintf(`{"reason":"all","ids":[%q,%q]}`, his.open, hers.open), 200, `"canceled":2`)
	users["root"].await("dashboard/explain/"+hers.open, his.open)
	alice.await("dashboard/runs/"+hers.open, `"path"`)
	users["root"].await("dashboard/cancels", "robert is tired")
	alice.await("dashboard/cancels", `"reason":"all"`)
	check("after the cancels")
}

func TestOwners_whoObserveSeeAllAndReadAndStopTheirOwn(t *testing.T) {
	t.Parallel()
	o, users := newOffice(t, map[string][]keys.Scope{"alice": {keys.Observe, keys.Call}})
	alice, batch := users["alice"], identity.New()
	failed := o.run("robert", identity.New(), batch, script{Say: "private", Times: 1, Fail: "private"})
	open := o.run("robert", identity.New(), batch, script{Say: "private", Wait: true})
	alice.expect("dashboard/me", "", 200, `"owner":"alice","login":true,"cluster":true,"machines":false,"actions":true,"may_stop":"own","may_repeat":"own"`)
	for _, path := range []string{"dashboard/runs", "dashboard/runs/" + failed, "dashboard/batches/" + batch.String(), "v1/runs/" + failed} {
		if got := alice.expect(path, "", 200, failed, `"error"`); strings.Contains(got, "private") || strings.Contains(got, "KeyError") {
			t.Errorf("%s has %s", path, got)
		}
	}
	alice.expect("dashboard/runs?text=private", "", 200, `"runs":[]`)
	alice.expect("dashboard/runs/"+failed, "", 200, `"unreadable"`)
	for _, part := range []string{"log", "log.txt", "arguments.json", "result.json"} {
		alice.expect("dashboard/runs/"+failed+"/"+part, "", 403)
	}
	for _, action := range []string{"cancel", "pause", "resume", "retry"} {
		alice.expect("dashboard/batches/"+batch.String()+"/"+action, because, 403)
	}
	alice.expect("dashboard/runs/"+failed+"/retry", "{}", 403)
	for _, action := range []string{"pause", "resume", "run"} {
		alice.expect("dashboard/schedules/"+action, `{"owner":"robert","name":"nightly"}`, 403)
	}
	alice.expect("dashboard/cancel/"+open, because, 403)
	alice.expect("dashboard/runs/cancel", fmt.Sprintf(`{"reason":"enough","ids":[%q]}`, open), 200, `"canceled":0`, "only with the work of alice")
	if got := o.state(open); got.IsOver() {
		t.Errorf("his run is %s", got.Verdict())
	}
}
