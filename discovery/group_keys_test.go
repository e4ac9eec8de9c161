package discovery

import (
	"bytes"
	"slices"
	"sync"
	"testing"

	"github.com/hashicorp/memberlist"

	"github.com/tandem-actors/tandem/discovery/internal/fake"
)

// syncKeys turns any list of keys into any other, while other goroutines read the keyring.
func TestSyncKeys_anyKeysToAny(t *testing.T) {
	for _, from := range []string{"a", "ab", "abc"} {
		for _, to := range []string{"a", "b", "ab", "ba", "bc", "cb", "c", "cab", "xy"} {
			ring, err := memberlist.NewKeyring(nil, fake.Keys(from)[0])
			if err != nil {
				t.Fatal(err)
			}
			if err := syncKeys(ring, fake.Keys(from)); err != nil {
				t.Fatal(err)
			}
			var reader sync.WaitGroup
			reader.Go(func() {
				for range 20 {
					for _, key := range ring.GetKeys() {
						if len(key) != 32 || key[0] != key[31] {
							t.Errorf("a reader sees %v", key)
						}
					}
				}
			})
			err = syncKeys(ring, fake.Keys(to))
			reader.Wait()
			if err != nil || !slices.EqualFunc(ring.GetKeys(), fake.Keys(to), bytes.Equal) {
				t.Errorf("%s to %s: %v, %v", from, to, ring.GetKeys(), err)
			}
		}
	}
}

func TestSyncKeys_cannotTurnEncryptionOff(t *testing.T) {
	t.Parallel()
	ring, err := memberlist.NewKeyring(nil, fake.Keys("a")[0])
	if err != nil {
		t.Fatal(err)
	}
	if err := syncKeys(ring, nil); err != nil || len(ring.GetKeys()) != 1 {
		t.Errorf("syncKeys = %v, and leaves %d keys, want the old one", err, len(ring.GetKeys()))
	}
}
