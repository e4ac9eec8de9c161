package grant

import (
	"context"
	cryptorand "crypto/rand"
	"encoding/hex"
	"math/rand/v2"
	"sync"
)

// A Table holds the grants of the jobs that run on one node, so it has at most one for each job that a worker has. It
// also keeps their gateway listening while a pool needs that. It is safe for concurrent use.
type Table struct {
	listen Listen

	holding sync.Mutex // Guards the next three fields.
	holds   int
	url     string
	stop    func()

	mu      sync.Mutex // Guards what follows, and parts of each grant.
	random  *rand.ChaCha8
	byToken map[string]*Grant
}

// A Listen opens a port for the gateway of jobs, until stop is called. stop must not block.
type Listen func() (url string, stop func(), err error)

// NewTable returns an empty table, which does not listen yet.
func NewTable(listen Listen) *Table {
	var seed [32]byte
	_, _ = cryptorand.Read(seed[:]) // It never fails.
	// ChaCha8 is cryptographically strong, and needs no system call for each job.
	return &Table{listen: listen, random: rand.NewChaCha8(seed), byToken: make(map[string]*Grant)}
}

// Hold keeps the gateway through which jobs call other actors listening, until release is called. The first holder
// opens the port, and the last release closes it. Calling release again does nothing.
func (t *Table) Hold() (url string, release func(), err error) {
	t.holding.Lock()
	defer t.holding.Unlock()
	if t.holds == 0 {
		if t.url, t.stop, err = t.listen(); err != nil {
			return "", nil, err
		}
	}
	t.holds++
	return t.url, sync.OnceFunc(t.release), nil
}

// release drops one reference to the gateway for jobs, and closes its port after the last.
func (t *Table) release() {
	t.holding.Lock()
	defer t.holding.Unlock()
	t.holds--
	if t.holds == 0 {
		t.stop()
	}
}

// tokenBytes is how many random bytes a token has.
const tokenBytes = 16

// Issue returns a new token for g, which is valid until [Grant.Revoke].
func (t *Table) Issue(g *Grant) (token string) {
	var secret [tokenBytes]byte
	var text [2 * tokenBytes]byte
	t.mu.Lock()
	defer t.mu.Unlock()
	_, _ = t.random.Read(secret[:]) // It never fails.
	hex.Encode(text[:], secret[:])
	g.table = t
	g.token = string(text[:])
	t.byToken[g.token] = g
	return g.token
}

// Find returns the grant of a valid token, or nil. It creates the grant's context on first use, because most jobs never
// send a request.
func (t *Table) Find(token string) *Grant {
	t.mu.Lock()
	defer t.mu.Unlock()
	g := t.byToken[token]
	if g != nil && g.life == nil {
		g.life, g.end = context.WithCancelCause(context.Background())
	}
	return g
}
