package discovery

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

const (
	saveEvery          = 2 * time.Second // shortest time between two saves
	maxSavedTombstones = 4096            // only the newest are saved
	maxSavedInstances  = 4096
)

// stateVersion is the version of a [savedState].
const stateVersion = 1

// A savedState is what a registrar remembers across a restart. Peers are the addresses of other registrars.
// Tombstones keep an old replica elsewhere from reviving a dead instance (rule 5). Instances were alive, so the
// registrar waits for them before it reports an actor as not found (rule 10).
type savedState struct {
	Version    uint8             `cbor:"0,keyasint"`
	Peers      []string          `cbor:"1,keyasint,omitempty"`
	Tombstones []tombstone       `cbor:"2,keyasint,omitempty"`
	Instances  []identity.NodeID `cbor:"3,keyasint,omitempty"`
}

// loadState loads the saved state into the core, and returns the addresses of other registrars. It must be called
// before the loop starts.
func (r *Registrar) loadState() (peers []string, err error) {
	k, data, err := readState(r.cfg.State)
	if err != nil {
		return nil, err
	}
	// The tombstones were saved with the newest first, and must be added in the order in which they expire.
	for _, ts := range slices.Backward(k.Tombstones) {
		if !r.core.isExpired(r.started, ts) {
			r.core.addTombstone(r.started, ts)
		}
	}
	// These instances have no replica yet. Marking them holds back negative answers until they are heard (rule 10).
	for _, node := range k.Instances {
		r.core.markBehind(r.started, node)
	}
	r.saved = string(data)
	return k.Peers, nil
}

// readState returns what s has saved, and its encoding. Both are empty if s is nil or has nothing.
func readState(s Store) (k savedState, data []byte, err error) {
	if s == nil {
		return k, nil, nil
	}
	if data, err = s.Load(); err != nil || data == nil {
		return k, nil, err
	}
	if err = unmarshal(data, &k); err == nil {
		err = k.check()
	}
	if err != nil {
		return savedState{}, nil, fmt.Errorf("load state: %w", err)
	}
	return k, data, nil
}

// check returns an error if a state that was read from a file has an unknown version or invalid contents.
func (k *savedState) check() error {
	if k.Version != stateVersion || len(k.Peers) > maxRemembered {
		return fmt.Errorf("version %d with %d peers", k.Version, len(k.Peers))
	}
	errs := []error{(&message{Tombstones: k.Tombstones}).CheckLists()}
	for _, addr := range k.Peers {
		_, _, err := net.SplitHostPort(addr)
		errs = append(errs, err)
	}
	for _, node := range k.Instances {
		errs = append(errs, checkID(node.Name, node.UUID))
	}
	return errors.Join(errs...)
}

// saveLoop saves the state whenever it has changed or the last save has failed, until the registrar is closed.
func (r *Registrar) saveLoop() {
	ticker := time.NewTicker(saveEvery)
	defer ticker.Stop()
	var last *stateMark
	for {
		select {
		case <-ticker.C:
			now := &stateMark{peers: r.peerAddresses()}
			r.onLoop(func() { now.tombstoneVersion, now.instances = r.core.tombstoneVersion, r.core.living() })
			if now.equal(last) && r.stateErr.Load() == nil {
				continue
			}
			var tombstones []tombstone
			r.onLoop(func() { tombstones = r.core.newestTombstones(maxSavedTombstones) })
			// After Close, onLoop does nothing, and the empty results must not be saved.
			last = now
			if r.done.Err() == nil {
				r.save(tombstones, now.instances)
			}
		case <-r.done.Done():
			return
		}
	}
}

// A stateMark is a cheap summary of the state. Comparing two shows a change without encoding thousands of
// tombstones.
type stateMark struct {
	tombstoneVersion uint64
	instances        []identity.NodeID
	peers            []string
}

// equal reports whether the state is unchanged since o. o is nil before the first save, which is then due.
func (m *stateMark) equal(o *stateMark) bool {
	if o == nil {
		return false
	}
	return m.tombstoneVersion == o.tombstoneVersion && slices.Equal(m.instances, o.instances) && slices.Equal(m.peers, o.peers)
}

// peerAddresses returns the addresses of other registrars to save for the next start, or nil without gossip.
func (r *Registrar) peerAddresses() []string {
	if r.gossip == nil {
		return nil
	}
	return r.gossip.Peers()
}

// save saves the state if it has changed. Only one save may run at a time. A failure is not returned: Status reports
// it, and saveLoop tries again.
func (r *Registrar) save(tombstones []tombstone, instances []identity.NodeID) {
	k := savedState{Version: stateVersion, Tombstones: tombstones, Instances: instances, Peers: r.peerAddresses()}
	data := marshal(k)
	if string(data) == r.saved {
		return
	}
	if err := r.cfg.State.Save(data); err != nil {
		r.recordSave(err)
		return
	}
	r.saved = string(data)
	r.recordSave(nil)
}

// recordSave records the outcome of a save for Status. It logs only the first failure and the recovery.
func (r *Registrar) recordSave(err error) {
	was := r.stateErr.Load()
	switch {
	case err != nil:
		r.stateErr.Store(&err)
		if was == nil {
			// Log: The registrar still works. Check space and permissions of `--state-dir`.
			r.cfg.Logger.Error("state is not saved", slog.Any("error", err))
		}
	case was != nil:
		r.stateErr.Store(nil)
		// Log: The registrar can write to `--state-dir` again.
		r.cfg.Logger.Info("state is saved again")
	}
}
