package integration_test

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

var justAlice = map[string][]keys.Scope{"alice": {keys.Call, keys.Observe}}

var versionedPath = regexp.MustCompile(`dashboard/static/[0-9a-f]+/`)

func TestRoutes_pagesAndFilesNeedNoTokenAndAreCached(t *testing.T) {
	t.Parallel()
	o, _ := newOffice(t, nil)
	get := func(path, tag string) (status int, header http.Header, body string) {
		t.Helper()
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, o.HTTPURL+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Accept", "text/html")
		r.Header.Set("If-None-Match", tag)
		resp, err := http.DefaultTransport.RoundTrip(r)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		text, _ := io.ReadAll(resp.Body)
		return resp.StatusCode, resp.Header, string(text)
	}
	frame, err := os.ReadFile("../static/page.html")
	if err != nil {
		t.Fatal(err)
	}
	for path, root := range map[string]string{"/": "./", "/pools?name=a/b": "./", "/runs/6a4da5a2": "../", "/explain/a%2Fb": "../", "/dashboard/style.css": ""} {
		status, header, body := get(path, "")
		body = versionedPath.ReplaceAllString(body, "dashboard/")
		if status != 200 || root != "" && body != strings.NewReplacer("ROOT/", root, "STATIC/", root+"dashboard/").Replace(string(frame)) {
			t.Errorf("%s: %d, %.300s, want the root %s", path, status, body, root)
		}
		if status, _, _ := get(path, header.Get("ETag")); status != http.StatusNotModified {
			t.Errorf("%s with its tag: %d", path, status)
		}
	}
	_, _, page := get("/", "")
	for dir, isKept := range map[string]bool{versionedPath.FindString(page): true, "dashboard/static/other/": false} {
		status, header, _ := get("/"+dir+"pages/run.js", "")
		if status != 200 || (header.Get("Cache-Control") != "no-cache") != isKept {
			t.Errorf("%s: %d, %v", dir, status, header)
		}
	}
	for _, path := range []string{"/dashboard/none.js", "/dashboard/pages", "/dashboard/static/1/..%2Froutes.go"} {
		if status, _, _ := get(path, ""); status != 404 {
			t.Errorf("%s: %d", path, status)
		}
	}
}

func TestRoutes_listRunsByPagesAndWords(t *testing.T) {
	t.Parallel()
	o, users := newOffice(t, justAlice)
	var ids []string
	for _, word := range []string{"Café", "tea", "café"} {
		ids = append(ids, o.run("alice", identity.New(), identity.UUID{}, script{Say: word}))
	}
	type list struct {
		Runs []journal.Run
		Next string
	}
	for query, want := range map[string][]string{"": {ids[2], ids[1], ids[0]}, "&text=CAFÉ+alice": {ids[2], ids[0]}, "&actor=other": nil, "&state=failed": nil} {
		var got []string
		for after := ""; ; {
			page := read[list](users["alice"], "dashboard/runs?limit=1&after="+after+query)
			for _, run := range page.Runs {
				got = append(got, run.ID.String())
			}
			if after = page.Next; after == "" {
				break
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%q lists %v, want %v", query, got, want)
		}
	}
	for _, query := range []string{"runs?limit=0", "runs?limit=x", "runs?state=bad", "runs?after=1", "batches?limit=101", "runs/" + ids[0] + "/log?after=-1"} {
		users["alice"].expect("dashboard/"+query, "", 400)
	}
}

func TestRoutes_showAllOfARun(t *testing.T) {
	t.Parallel()
	o, users := newOffice(t, justAlice)
	alice, long := users["alice"], strings.Repeat("why ", 1000)+"end"
	failed := o.run("alice", identity.New(), identity.UUID{}, script{Fail: long})
	for _, path := range []string{"dashboard/runs/" + failed, "v1/runs/" + failed, "v1/runs/" + failed + "/output"} {
		alice.expect(path, "", 200, `"type":"KeyError"`, `"stack":"in look_up_size"`, `"source":"player@one"`, `"message":"player@one: `+long)
	}
	alice.expect("dashboard/runs/"+failed+"/arguments.json", "", 200, long)
	alice.expect("dashboard/runs/"+failed+"/result.json", "", 404)

	small := o.run("alice", identity.New(), identity.UUID{}, script{Result: 2})
	alice.expect("dashboard/runs/"+small, "", 200, `"arguments":"{\"result\":2}"`, `"result":"\"rr\""`)
	large := o.run("alice", identity.New(), identity.UUID{}, script{Result: 1<<20 + 1, Say: strings.Repeat("a", journal.MaxRecordArgs)})
	alice.expect("dashboard/runs/"+large, "", 200, `"result_cut":true`, `"arguments_gone":true`)
	if got := alice.expect("dashboard/runs/"+large+"/result.json", "", 200); len(got) != 1<<20+3 {
		t.Errorf("the saved result has %d bytes", len(got))
	}
}

type logPart struct {
	Pieces                    []struct{ Kind, Text string }
	After                     int
	More, Over, Gone, Skipped bool
}

func TestRoutes_logComesInPartsAndLeavesNoEvents(t *testing.T) {
	t.Parallel()
	o, users := newOffice(t, justAlice)
	alice, line := users["alice"], strings.Repeat("x", 1000)
	id := o.run("alice", identity.New(), identity.UUID{}, script{Say: line, Times: 1200, Wait: true})
	path := "dashboard/runs/" + id + "/log"
	alice.await(path, " 1199")
	if tail := read[logPart](alice, path); !tail.Skipped || tail.More || tail.Over || tail.After != 1200 || len(tail.Pieces) > 600 {
		t.Errorf("the end has %d pieces, up to %d; skipped %t, more %t, over %t", len(tail.Pieces), tail.After, tail.Skipped, tail.More, tail.Over)
	}
	var text strings.Builder
	parts := 0
	for part := (logPart{More: true}); part.More; parts++ {
		part = read[logPart](alice, fmt.Sprint(path, "?after=", part.After))
		for _, p := range part.Pieces {
			text.WriteString(p.Text)
		}
	}
	// The page is read before the cancel. Right after it, the history may lack the end, and the page attaches for that.
	alice.expect("dashboard/runs/"+id, "", 200)
	alice.expect("dashboard/cancel/"+id, because, 204)
	alice.await(path+"?after=1200", `"over":true`)
	alice.await("v1/events", "enough")
	if events := alice.expect("v1/events", "", 200, "enough"); strings.Contains(events, "attach") {
		t.Errorf("reading has left events: %s", events)
	}
	if saved := alice.expect(path+".txt", "", 200); parts != 3 || text.String() != saved || strings.Count(saved, "\n") != 1200 {
		t.Errorf("%d parts have %d bytes, and the file has %d", parts, text.Len(), len(saved))
	}
	huge := o.run("alice", identity.New(), identity.UUID{}, script{Say: strings.Repeat(line, 300), Times: 2})
	alice.expect("dashboard/runs/"+huge+"/log?after=0", "", 200, "x 0", "x 1", `"over":true`)

	loud := o.run("alice", identity.New(), identity.UUID{}, script{Say: strings.Repeat(line, 50), Times: 100})
	if first := read[logPart](alice, "dashboard/runs/"+loud+"/log?after=0"); !first.Gone || first.Pieces[0].Kind != "gap" {
		t.Errorf("the log begins with a %s; gone: %t", first.Pieces[0].Kind, first.Gone)
	}
	alice.expect("dashboard/runs/"+loud+"/log.txt", "", 200, "no longer kept]\nxxx")
}

func TestRoutes_actOnBatchesAndSelections(t *testing.T) {
	t.Parallel()
	o, users := newOffice(t, justAlice)
	alice, batch := users["alice"], identity.New()
	path := "dashboard/batches/" + batch.String()
	var ids []string
	for _, s := range []script{{}, {Fail: "no row 1"}, {Fail: "no row 22"}, {Wait: true}, {Wait: true}, {Wait: true}} {
		ids = append(ids, o.run("alice", identity.New(), batch, s))
	}
	alice.expect("dashboard/batches", "", 200, batch.String(), `"total":6`)
	alice.expect(path, "", 200, `"left_seconds"`, `"error":"KeyError: no row <n>","count":2`)
	for _, to := range []string{path + "/cancel", "dashboard/runs/cancel"} {
		alice.expect(to, `{"reason":" "}`, 422, "a reason")
	}
	alice.expect("dashboard/runs/cancel", because, 422, "select 1 to 1000 runs")
	selection := fmt.Sprintf(`{"reason":"wrong input","by":"tom","ids":[%q,%q,%q,"123456"]}`, ids[0], ids[3], ids[3])
	alice.expect("dashboard/runs/cancel", selection, 200, `"canceled":1,"ending":0,"ended":1,"failed":[{"id":"123456"`)
	alice.expect(path+"/pause", "{}", 409, "not-queued")
	alice.expect(path+"/cancel", because, 200, `"canceled":2`)
	alice.await(path, `"over":true`)
	alice.expect(path, "", 200, `"canceled by alice/tom: wrong input","count":1`, `"canceled by alice: enough","count":2`)
	alice.expect(path+"/retry", `{"also":["all"]}`, 422)
	alice.expect(path+"/retry", `{"also":["canceled"]}`, 200, `"queued":5`)
	alice.expect(path+"/pause", "{}", 200, `"paused":true`)
	alice.expect(path, "", 200, `"paused":true`, `"repeated":5`)
	alice.expect(path+"/resume", "{}", 200, `"paused":false`)
	testkit.Eventually(t, "a repeated job knows the token of her session", o.hasOrigin.Load)
}

func TestLongRoutes_doNotCallASlowEndAnEnd(t *testing.T) {
	t.Parallel()
	o, users := newOffice(t, justAlice)
	id := o.run("alice", identity.New(), identity.UUID{}, script{Wait: true, Slow: true})
	users["alice"].expect("dashboard/runs/cancel", fmt.Sprintf(`{"reason":"enough","ids":[%q]}`, id), 200, `"canceled":0,"ending":1`)
}
