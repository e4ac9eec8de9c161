package integration_test

import (
	"fmt"
	"testing"

	"github.com/tandem-actors/tandem/internal/registrar/daemon"
	"github.com/tandem-actors/tandem/internal/testkit/browser"
)

// A person stops what runs through a chain of actors, and four jobs at once. Whatever the width of the page, it
// names her and her reason, once for each cancel, and shows all that is known of each actor.
func TestPage_namesWhoAskedFirstAtAnyWidth(t *testing.T) {
	t.Parallel()
	w := newWorld(t, daemon.Config{})
	one := w.node("one", "relay-0", "idle")
	w.node("two", "relay-1")
	w.node("three", "relay-2", "leaf")
	p := open(t, w.HTTPURL)
	p.Shows("#total-nodes", "3")
	stop := w.begin(one, "ann", job{Then: []string{"relay-0", "relay-1", "relay-2", "leaf"}})
	p.Shows("#jobs", "leaf")
	leaf := browser.Eval[string](p, `[...document.querySelectorAll("#jobs tr")].find((row) => row.textContent.includes("leaf")).querySelector("a").href`)
	stop("too expensive")
	p.Shows("#stops .stopped", "ann@one stopped work at relay-0@one")
	job := p.NewTab(leaf)
	job.Shows("#explained .verdict", "ann@one canceled work at leaf@three, which relay-2@three passed on.")
	job.Shows("#explained blockquote", "too expensive")
	job.Keep("_explained")
	for _, width := range []int64{1280, 400} {
		p.Look(width, 1100, "light")
		if rows := browser.Eval[int](p, `document.querySelectorAll("#stops li").length`); rows != 1 {
			t.Errorf("%d px: %d rows for one cancel", width, rows)
		}
		p.Until(`document.documentElement.scrollWidth <= innerWidth`)
		p.Keep(fmt.Sprint("_", width))
	}
	p.Go(w.HTTPURL + "/nodes")
	p.Shows("#rows", "idle")
	p.Until(`[...document.querySelectorAll("#rows tbody tr:first-child > *")].map((e) => e.getBoundingClientRect()).every((r) => r.width > 1 && r.left > 0 && r.right < innerWidth)`)
}
