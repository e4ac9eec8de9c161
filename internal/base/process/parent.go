package process

import (
	"errors"
	"os"
)

// ErrNotAlone is returned by [Parent.Release] if the program has left a process behind.
var ErrNotAlone = errors.New("it has started a process that still runs")

// ErrNotForked is matched by the error of a start that has failed because of its [Parent].
var ErrNotForked = errors.New("its parent has not forked it")

// A Parent is a program that forks the programs of other trees, see [Command].Parent. These trees are like any other, and
// outlast their parent. It is safe for concurrent use.
//
// For each request, the parent forks a child, which forks the new program and then becomes its shim. So that shim has the
// parent's user. Package worker describes the request.
type Parent struct {
	*Tree
	requests *os.File      // Our end of its descriptor 3.
	env      []string      // Its whole environment.
	view     int           // The viewVersion with which it has started.
	turn     chan struct{} // Full while a request has no answer.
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

// HasFiles reports whether p has put something into its temporary directory.
func (p *Parent) HasFiles() bool {
	d := p.reservation.tmp
	return d != nil && (p.KeepTmp() != nil || len(d.kept) > 0)
}
