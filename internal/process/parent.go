package process

import (
	"errors"
	"os"
	"slices"
	"sync"
	"time"
)

// ErrNotAlone is returned by [Parent.Release] if the program has left a process behind.
var ErrNotAlone = errors.New("it has started a process that still runs")

// ErrNotForked is matched by the error of a start that has failed because of its [Parent].
var ErrNotForked = errors.New("its parent has not forked it")

// errNoShim is the error of a start that has failed although its [Parent] works.
var errNoShim = errors.New("the fork or its shim has failed, and the log has their output; the import may have changed a limit or a right of its process")

// A Parent is a program that forks the programs of other trees, see [Command].Parent. These trees are like any other, and
// outlast their parent. It is safe for concurrent use.
//
// For each request, the parent forks a child, which forks the new program and then becomes its shim. So that shim has the
// parent's user. Package worker describes the request.
type Parent struct {
	*Tree
	requests *os.File      // Our end of its descriptor 3.
	env      []string      // Its whole environment.
	rights   *Restrictions // Its own; may be nil.
	view     viewKey       // What it has seen since its start.
	turn     chan struct{} // Full while a request has no answer.

	forksMu sync.Mutex // Guards forks.
	forks   []*Tree    // Its forks. Some may be done.
}

// remember adds t to the forks of p, and forgets those that are done.
func (p *Parent) remember(t *Tree) {
	p.forksMu.Lock()
	defer p.forksMu.Unlock()
	p.forks = slices.DeleteFunc(p.forks, func(t *Tree) bool {
		select {
		case <-t.done:
			return true
		default:
			return false
		}
	})
	p.forks = append(p.forks, t)
}

// Retire waits until the forks of p are done, and then gives p Ladder.Ask to clean up and exit. Their owners must end the
// forks. The caller still calls [Parent.Close].
func (p *Parent) Retire() {
	p.forksMu.Lock()
	forks := slices.Clone(p.forks)
	p.forksMu.Unlock()
	for _, t := range forks {
		select {
		case <-t.done:
		case <-p.exited:
		}
	}
	closeAll(p.requests)
	p.exitsWithin(p.ladder.Ask)
}

// exitsWithin reports whether the program of p has ended after at most that time.
func (p *Parent) exitsWithin(limit time.Duration) bool {
	select {
	case <-p.exited:
		return true
	case <-time.After(limit):
		return false
	}
}

// closeAll closes files, which may be nil.
func closeAll(files ...*os.File) {
	for _, f := range files {
		_ = f.Close()
	}
}

// Close kills p, and returns when it is gone. Its forks go on.
func (p *Parent) Close() Exit {
	p.kill()
	<-p.done // The wait is bounded by Ladder.Kill.
	closeAll(p.requests)
	return p.exit
}

// HasFiles reports whether p has put something into its temporary directory. It also reports true if it cannot tell.
func (p *Parent) HasFiles() bool {
	d := p.reservation.tmp
	return d != nil && (p.KeepTmp() != nil || len(d.kept) > 0)
}
