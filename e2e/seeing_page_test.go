//go:build unix

package e2e_test

import (
	"fmt"
	"strings"

	"github.com/chromedp/chromedp"

	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/browser"
)

// A page is the dashboard in a real browser.
type page struct{ *browser.Page }

// open shows the cluster, and waits until three contexts run for so long that one can
// click on them.
func (s *scene) open() page {
	s.t.Helper()
	p := &browser.Page{TB: s.t, Tab: browser.Open(s.t, s.HTTP)}
	testkit.Eventually(s.t, "bars of the work", func() bool {
		return browser.Eval[bool](p, `(() => {
			const now = document.querySelector('#lanes')?.getBoundingClientRect().right - 56;
			const bars = [...document.querySelectorAll('.bars .running')];
			return bars.length >= 3 && bars.every((b) => b.getBoundingClientRect().left < now - 30);
		})()`)
	})
	return page{p}
}

// click clicks where the timeline shows id, an arrow or a bar, until its explanation is
// there: the picture moves.
func (p page) click(id string) {
	p.Helper()
	where := fmt.Sprintf(`(() => {
		const e = document.querySelector('#lanes [data-explain="%s"]');
		if (!e) return null;
		const line = e.querySelector('.reach');
		const at = line?.getPointAtLength(line.getTotalLength() / 2).matrixTransform(line.getScreenCTM());
		const bar = e.getBoundingClientRect();
		return at ? [at.x, at.y] : [bar.left + 5, bar.top + bar.height / 2];
	})()`, id)
	testkit.Eventually(p.TB, "an explanation of "+id+" after a click", func() bool {
		if at := browser.Eval[[]float64](p.Page, where); len(at) == 2 {
			p.Do(chromedp.MouseClickXY(at[0], at[1]))
		}
		return browser.Eval[bool](p.Page, `!!document.querySelector('#explanation[open] .verdict')`)
	})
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
	const all = (what) => [...document.querySelectorAll('#explanation ' + what)];
	const texts = (what) => all(what).map((e) => e.textContent);
	return {
		Verdict: texts('.verdict bdi'), Reason: texts('blockquote').join(), IDs: texts('.facts code'), Reached: texts('h3').join(),
		Path: all('.path li').map((e) => ({ Who: e.querySelector('bdi').textContent, Depth: Number(e.style.getPropertyValue('--depth')) })),
	};
})()`

// answer clicks on id and returns the answer of the page.
func (p page) answer(id string) answer {
	p.Helper()
	p.click(id)
	s := browser.Eval[shown](p.Page, read)
	p.Run(`document.querySelector('#explanation').close()`)
	p.Counts("#explanation", 0)
	if len(s.Verdict) < 2 || len(s.IDs) != 2 {
		p.Fatalf("the page explains %s so: %+v", id, s)
	}
	a := answer{Canceller: s.Verdict[0], Origin: s.Verdict[0], Cause: s.Reason, Cancel: s.IDs[0], Trace: s.IDs[1]}
	if len(s.Verdict) > 2 {
		a.Canceller = s.Verdict[2]
	}
	if _, err := fmt.Sscanf(strings.TrimPrefix(s.Reached, "Reached "), "%d actors and %d contexts", &a.Actors, &a.Contexts); err != nil {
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
