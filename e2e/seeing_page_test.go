//go:build unix

package e2e_test

import (
	"fmt"
	"strings"

	"github.com/tandem-actors/tandem/internal/testkit/browser"
)

// A page is the dashboard in a real browser.
type page struct {
	*browser.Page
	site string
}

// open shows the cluster, and waits until its work runs.
func (s *scene) open() page {
	s.t.Helper()
	p := &browser.Page{TB: s.t, Tab: browser.Open(s.t, s.HTTP+"/nodes")}
	p.Shows("[data-actor]", "engine", "1 open") // It is the last of the chain.
	return page{p, s.HTTP}
}

// A shown is what the page shows of an explanation.
type shown struct {
	Verdict []string // The names in it.
	Reason  string
	IDs     []string
	Reached string
	Path    []struct {
		Who   string
		Depth int
	}
}

const read = `(() => {
	const all = (what) => [...document.querySelectorAll('#explained ' + what)];
	const texts = (what) => all(what).map((e) => e.textContent);
	return {
		Verdict: texts('.verdict bdi'), Reason: texts('blockquote').join(), IDs: texts('.facts code'), Reached: texts('h3').join(),
		Path: all('.path li').map((e) => ({ Who: e.querySelector('bdi').textContent, Depth: Number(e.style.getPropertyValue('--depth')) })),
	};
})()`

// answer looks for id, and returns the answer of the page.
func (p page) answer(id string) answer {
	p.Helper()
	p.Go(p.site + "/explain/" + id)
	p.Shows("#explained .path")
	s := browser.Eval[shown](p.Page, read)
	if len(s.Verdict) < 2 || len(s.IDs) != 2 {
		p.Fatalf("the page explains %s so: %+v", id, s)
	}
	a := answer{Canceller: s.Verdict[0], Origin: s.Verdict[0], Cause: s.Reason, Cancel: s.IDs[0], Trace: s.IDs[1]}
	if len(s.Verdict) > 2 {
		a.Canceller = s.Verdict[2]
	}
	if _, err := fmt.Sscanf(strings.TrimPrefix(s.Reached, "Reached "), "%d actors and %d jobs", &a.Actors, &a.Contexts); err != nil {
		p.Errorf("%q: %v", s.Reached, err)
	}
	above := make(map[int]string)
	for _, step := range s.Path {
		above[step.Depth] = step.Who
		if step.Depth > 0 {
			a.Hops = append(a.Hops, above[step.Depth-1]+" > "+step.Who)
		}
	}
	a.Hops = hops(a.Hops)
	return a
}
