package registrar

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
)

func TestLists_showVersions(t *testing.T) {
	w := newWorld(t)
	w.join("a", "bob")
	w.warm()
	for _, command := range []string{"nodes", "members", "status"} {
		if _, got, _ := execute(t, false, command); !slices.Contains(strings.Fields(got), release.Version) {
			t.Errorf("%s prints\n%s\nwant %s in it", command, got, release.Version)
		}
		if _, got, _ := execute(t, false, command, "-o", "json"); !strings.Contains(got, `"version": "`+release.Version+`"`) {
			t.Errorf("%s -o json prints\n%s\nwant the version %s", command, got, release.Version)
		}
	}
	for _, old := range []cli.Table{nodes{Nodes: []discovery.NodeRecord{{}}}.Table(), members{Registrars: []httpapi.Peer{{}}}.Table()} {
		if got := old.Rows[0][slices.Index(old.Header, "VERSION")]; got != "unknown" {
			t.Errorf("a record without a version shows %q, want unknown", got)
		}
	}
}

// Programs that read JSON know three states, so there a draining node stays up.
func TestNodes_showsThatANodeDrains(t *testing.T) {
	w := newWorld(t)
	w.join("a", "bob")
	w.join("b", "eve")
	w.warm()
	if err := w.clients[0].Drain(discovery.Why{})(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, got, _ := execute(t, false, "nodes"); !regexp.MustCompile(`\na +draining .*\nb +up `).MatchString(got) {
		t.Errorf("got\n%s\nwant a draining and b up", got)
	}
	_, text, _ := execute(t, false, "nodes", "-o", "json")
	var got struct{ Nodes []map[string]any }
	if err := json.Unmarshal([]byte(text), &got); err != nil || len(got.Nodes) != 2 {
		t.Fatalf("got %s (%v), want two nodes", text, err)
	}
	if a, b := got.Nodes[0], got.Nodes[1]; a["state"] != "up" || a["draining"] != true || b["state"] != "up" || b["draining"] != nil {
		t.Errorf("got %s, want both up, and only a draining", text)
	}
}
