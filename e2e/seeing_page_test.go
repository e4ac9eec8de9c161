//go:build unix

package e2e_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/browser"
)

// A page is the dashboard in a real browser.
type page struct {
	*testing.T
	ctx context.Context
}

// open shows the cluster, and waits until three contexts run for so long that one can
// click on them.
func (s *scene) open() *page {
	s.t.Helper()
	p := &page{s.t, browser.Open(s.t, s.HTTP)}
	testkit.Eventually(s.t, "bars of the work", func() bool {
		return evaluate[bool](p, `(() => {
			const now = document.querySelector('#lanes').getBoundingClientRect().right - 56;
			const bars = [...document.querySelectorAll('.bars .running')];
			return bars.length >= 3 && bars.every((b) => b.getBoundingClientRect().left < now - 30);
		})()`)
	})
	return p
}

// evaluate returns what an expression is on the page.
func evaluate[V any](p *page, expression string) V {
	p.Helper()
	v, err := chromedp.Run(p.ctx, chromedp.Evaluate[V](expression))
	if err != nil {
		p.Fatalf("%s: %v", expression, err)
	}
	return v
}

// click clicks where the timeline shows id, an arrow or a bar, until its explanation is
// there: the picture moves.
func (p *page) click(id string) {
	p.Helper()
	where := fmt.Sprintf(`(() => {
		const e = document.querySelector('#lanes [data-explain="%s"]');
		if (!e) return null;
		const line = e.querySelector('.reach');
		const at = line?.getPointAtLength(line.getTotalLength() / 2).matrixTransform(line.getScreenCTM());
		const bar = e.getBoundingClientRect();
		return at ? [at.x, at.y] : [bar.left + 5, bar.top + bar.height / 2];
	})()`, id)
	testkit.Eventually(p.T, "an explanation of "+id+" after a click", func() bool {
		if at := evaluate[[]float64](p, where); len(at) == 2 {
			if err := chromedp.Do(p.ctx, chromedp.MouseClickXY(at[0], at[1])); err != nil {
				p.Fatal(err)
			}
		}
		return evaluate[bool](p, `!!document.querySelector('#explanation[open] .verdict')`)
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
func (p *page) answer(id string) answer {
	p.Helper()
	p.click(id)
	s := evaluate[shown](p, read)
	evaluate[*struct{}](p, `void document.querySelector('#explanation').close()`)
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
		if above[step.Depth] = step.Who; step.Depth > 0 {
			a.Hops = append(a.Hops, above[step.Depth-1]+" > "+step.Who)
		}
	}
	a.Hops = hops(a.Hops)
	return a
}

// do runs statements on the page.
func (p *page) do(format string, args ...any) {
	p.Helper()
	evaluate[bool](p, "{"+fmt.Sprintf(format, args...)+"}; true")
}

// waitFor waits until an expression is true. The page may be loading meanwhile.
func (p *page) waitFor(format string, args ...any) {
	p.Helper()
	expression := fmt.Sprintf(format, args...)
	testkit.Eventually(p.T, expression, func() bool {
		ok, err := chromedp.Run(p.ctx, chromedp.Evaluate[bool](expression))
		return ok && err == nil
	})
}

// shows waits until one of the elements that selector selects has all of texts.
func (p *page) shows(selector string, texts ...string) {
	p.Helper()
	p.waitFor(`[...document.querySelectorAll(%q)].some((e) => %q.split('|').every((text) => e.textContent.includes(text)))`, selector, strings.Join(texts, "|"))
}
