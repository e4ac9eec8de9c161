package registrar

import (
	"bytes"
	"os"
	"path/filepath"
	"sync"
	"testing"
)

func TestFindUserKey_isTheSameForAllRegistrarsOfAHome(t *testing.T) {
	t.Parallel()
	home, other := t.TempDir(), t.TempDir()
	all := make([]server, 4)
	var wg sync.WaitGroup
	for i, dir := range []string{other, home, home, home} {
		all[i].OwnUserOnly = true
		wg.Go(func() {
			if err := all[i].findUserKey(dir); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	for i := range all {
		if isSame := bytes.Equal(all[i].UserKey, all[1].UserKey); isSame != (i > 0) {
			t.Errorf("registrar %d has the key %x, and registrar 1 has %x", i, all[i].UserKey, all[1].UserKey)
		}
	}
}

func TestFindUserKey_failsWithoutAHomeOnlyIfThereArePeers(t *testing.T) {
	t.Parallel()
	for _, home := range []string{"", os.DevNull, filepath.Join(t.TempDir(), "missing")} {
		for _, peers := range [][]string{nil, {"127.0.0.1:7946"}} {
			var s server
			s.OwnUserOnly, s.Join = true, peers
			if err := s.findUserKey(home); (err != nil) != (peers != nil) || s.UserKey != nil {
				t.Errorf("with the home %q and the peers %v: got the key %x, and %v", home, peers, s.UserKey, err)
			}
		}
	}
}
