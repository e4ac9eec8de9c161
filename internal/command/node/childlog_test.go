package node

import (
	"bytes"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/node/poolset"
)

func TestChildLog_printsWhatPeopleWantToKnow(t *testing.T) {
	for record, want := range map[string]string{
		`{"level":"INFO","msg":"worker output","pool":"images","worker":3,"stream":"stdout","line":"loading"}`: "images | loading",
		`{"level":"WARN","msg":"worker failed","pool":"images","error":"signal: killed"}`:                      "worker failed  images: signal: killed",
		`{"level":"INFO","msg":"context canceled","actor":"a","endpoint":"e","canceller":"b","reason":"c"}`:    "context canceled  a/e  by b: c",
		`{"level":"WARN","msg":"canceled task did not end in time","peer":"a@node-2","endpoint":"e"}`:          "canceled task did not end in time  a@node-2/e",
		`{"level":"WARN","msg":"link lost","peer":"node-2","reason":"c"}`:                                      "link lost  node-2: c",
		`{"level":"ERROR","msg":"broker says","text":"no room"}`:                                               "broker says: no room",
		`{"level":"ERROR","msg":"end takes too long","of":"actor a","bound":"3s","stacks":"/tmp/stacks"}`:      "end takes too long  actor a: /tmp/stacks",
		`{"level":"INFO","msg":"` + poolset.MsgLoading + `","pool":"images"}`:                                  "workers are loading  images",
		`{"level":"INFO","msg":"worker stopped","pool":"images","reason":"a job was killed"}`:                  "worker stopped  images: a job was killed",
		`{"level":"WARN","msg":"worker failed","pool":"s","actor":"entity:s:k","error":"signal: killed"}`:      "worker failed  entity:s:k: signal: killed",
		`{"level":"WARN","msg":"schedule has a typo","schedule":"shop/digest","reason":"c"}`:                   "schedule has a typo  shop/digest: c",
		`{"level":"INFO","msg":"joined"}`: "",
		"panic: oh":                       "panic: oh",
	} {
		var got bytes.Buffer
		out := newPrinter(&got)
		log := &childLog{name: "node-1", out: out}
		log.isUp.Store(true)
		if _, err := log.Write([]byte(record + "\n")); err != nil {
			t.Error(err)
		}
		out.close()
		if _, text, _ := strings.Cut(got.String(), "node-1     "); text != want && text != want+"\n" {
			t.Errorf("%s is printed as %q, want %q", record, text, want)
		}
	}
}
