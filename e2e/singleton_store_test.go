//go:build unix

package e2e_test

import (
	"fmt"
	"math"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
)

// A fencedStore keeps the value of a counter, and refuses lower fencing numbers than it has seen. It listens on a
// socket in the file system, which no fault of the network affects.
type fencedStore struct {
	path string

	mu      sync.Mutex // Guards all below.
	fence   uint64
	value   int
	saved   map[string]int // What each addition has written, by its id.
	terms   int
	refused int
}

func newFencedStore(t *testing.T) *fencedStore {
	t.Helper()
	dir, err := os.MkdirTemp("", "store") //nolint:usetesting // The path of a socket must be short.
	if err != nil {
		t.Fatal(err)
	}
	s := &fencedStore{path: filepath.Join(dir, "socket"), saved: make(map[string]int)}
	listener, err := net.Listen("unix", s.path)
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	t.Cleanup(func() { _ = listener.Close(); wg.Wait(); _ = os.RemoveAll(dir) })
	wg.Go(func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			wg.Go(func() { s.serve(conn) })
		}
	})
	return s
}

// serve answers one request with the stored value, or with -1.
func (s *fencedStore) serve(conn net.Conn) {
	defer conn.Close()
	var verb, id string
	var fence uint64
	var value int
	if _, err := fmt.Fscanln(conn, &verb, &fence, &value, &id); err != nil {
		return // The node was killed.
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case fence < s.fence:
		s.refused++
		fmt.Fprintln(conn, -1)
		return
	case verb == "save":
		s.value, s.saved[id] = value, value
	default:
		s.terms++
	}
	s.fence = fence
	fmt.Fprintln(conn, s.value)
}

// state returns the value, and how many terms have loaded it.
func (s *fencedStore) state() (value, terms int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.value, s.terms
}

// counterModel is a counter. The input of an operation is what it adds, and its output is the new value.
var counterModel = porcupine.Model{
	Init: func() any { return 0 },
	Step: func(state, input, output any) (bool, any) {
		next := state.(int) + input.(int)
		return output == next, next
	},
}

// verify checks that what the clients in nodes have seen is linearizable, and returns the calls that failed. An
// addition without an answer counts if the store has it, and may have happened at any time after its start.
func (s *fencedStore) verify(t *testing.T, nodes []*program) (failures []string) {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	calls := make(map[string]*porcupine.Operation)
	for _, node := range nodes {
		for _, line := range node.printed() {
			var verb, id string
			var at int64
			var value int
			_, _ = fmt.Sscan(line, &verb, &id, &at, &value) // Most lines have fewer fields, or are of the log.
			switch verb {
			case "read", "add":
				calls[id] = &porcupine.Operation{Input: strings.Count(verb, "add"), Call: at, Return: math.MaxInt64}
				if saved, ok := s.saved[id]; ok {
					calls[id].Output = saved
				}
			case "got":
				calls[id].Output, calls[id].Return = value, at
			case "failed":
				failures = append(failures, line)
			}
		}
	}
	var history []porcupine.Operation
	for _, call := range calls {
		if call.Output != nil {
			history = append(history, *call)
		}
	}
	t.Logf("%d calls, of which %d failed; %d terms; the store has refused %d requests", len(calls), len(failures), s.terms, s.refused)
	if result := porcupine.CheckOperationsTimeout(counterModel, history, time.Minute); result != porcupine.Ok {
		t.Errorf("the check for linearizability says: %s", result)
	}
	if len(s.saved) != s.value {
		t.Errorf("%d additions have made %d", len(s.saved), s.value)
	}
	return failures
}
