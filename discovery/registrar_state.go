package discovery

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/tandem-actors/tandem/identity"
)

// A Store keeps some bytes that a process needs after a restart. Actors are not among them: nodes
// are the truth about those.
type Store interface {
	// Load returns what was saved last, or nil if nothing was. If the data is damaged, it returns
	// an error.
	Load() ([]byte, error)
	// Save returns when data would survive a crash.
	Save(data []byte) error
}

// nextEpoch returns the epoch of a run that starts now. It is higher than those that earlier runs
// saved in s, even if the clock was set back.
func nextEpoch(now time.Time, s Store) (uint64, error) {
	epoch := uint64(now.UnixMilli())<<16 | rand.Uint64N(1<<16)
	if s == nil {
		return epoch, nil
	}
	text, err := s.Load()
	if err != nil {
		return 0, err
	}
	if text != nil {
		last, err := strconv.ParseUint(string(text), 10, 64)
		if err != nil {
			return 0, fmt.Errorf("load state: %.32q is no epoch (remove it to let the clock decide)", text)
		}
		if last == math.MaxUint64 {
			return 0, errors.New("load state: no epoch is above the last one (remove it to let the clock decide)")
		}
		epoch = max(epoch, last+1)
	}
	return epoch, s.Save([]byte(strconv.FormatUint(epoch, 10)))
}

const (
	saveEvery  = 2 * time.Second // at most
	savedObits = 4096            // the newest
	savedRuns  = 4096
)

// kept is what a registrar remembers after a restart: where other registrars are, which runs are
// dead, so that an old copy elsewhere does not bring them back (rule 5), and which are alive, so that
// it denies nobody before they are back (rule 10).
type kept struct {
	Version uint8             `cbor:"0,keyasint"`
	Peers   []string          `cbor:"1,keyasint,omitempty"`
	Obits   []obit            `cbor:"2,keyasint,omitempty"`
	Runs    []identity.NodeID `cbor:"3,keyasint,omitempty"`
}

// recall loads what was kept, before anything runs. It returns the addresses of other registrars.
func (r *Registrar) recall() (peers []string, err error) {
	if r.cfg.State == nil {
		return nil, nil
	}
	data, err := r.cfg.State.Load()
	if err != nil || data == nil {
		return nil, err
	}
	var k kept
	if err := decoder.Unmarshal(data, &k); err != nil {
		return nil, fmt.Errorf("load state: %w", err)
	}
	if err := k.check(); err != nil {
		return nil, fmt.Errorf("load state: %w", err)
	}
	for _, ob := range slices.Backward(k.Obits) {
		if !r.core.isOutdated(r.started, ob) {
			r.core.addObit(r.started, ob)
		}
	}
	for _, node := range k.Runs {
		r.core.miss(r.started, node)
	}
	r.saved = string(data)
	return k.Peers, nil
}

func (k *kept) check() error {
	if !reads(k.Version) || len(k.Peers) > maxRemembered {
		return fmt.Errorf("version %d with %d peers", k.Version, len(k.Peers))
	}
	errs := []error{(&message{Obits: k.Obits}).checkLists()}
	for _, addr := range k.Peers {
		_, _, err := net.SplitHostPort(addr)
		errs = append(errs, err)
	}
	for _, node := range k.Runs {
		errs = append(errs, checkID(node.Name, node.UUID))
	}
	return errors.Join(errs...)
}

// keep saves changes now and then, until the registrar is closed.
func (r *Registrar) keep() {
	ticker := time.NewTicker(saveEvery)
	defer ticker.Stop()
	var last *stateMark
	for {
		select {
		case <-ticker.C:
			now := &stateMark{peers: r.peerAddresses()}
			r.ask(func() { now.obitChanges, now.runs = r.core.obitChanges, r.core.living() })
			if now.equal(last) && r.stateErr.Load() == nil {
				continue
			}
			var obits []obit
			r.ask(func() { obits = r.core.newestObits(savedObits) })
			if last = now; r.done.Err() == nil {
				r.save(obits, now.runs)
			}
		case <-r.done.Done():
			return
		}
	}
}

// A stateMark tells whether the state has changed, without the cost of encoding thousands of obits.
type stateMark struct {
	obitChanges uint64
	runs        []identity.NodeID
	peers       []string
}

func (m *stateMark) equal(o *stateMark) bool {
	return o != nil && m.obitChanges == o.obitChanges && slices.Equal(m.runs, o.runs) && slices.Equal(m.peers, o.peers)
}

func (r *Registrar) peerAddresses() []string {
	if r.gossip == nil {
		return nil
	}
	return r.gossip.addresses()
}

// save saves the state if it has changed. Only one save may run at a time.
func (r *Registrar) save(obits []obit, runs []identity.NodeID) {
	k := kept{Version: wireVersion, Obits: obits, Runs: runs, Peers: r.peerAddresses()}
	data := must(cbor.Marshal(k))
	if string(data) == r.saved {
		return
	}
	if err := r.cfg.State.Save(data); err != nil {
		r.tellSaved(err)
		return
	}
	r.saved = string(data)
	r.tellSaved(nil)
}

// tellSaved logs when the state cannot be saved, and when it can again.
func (r *Registrar) tellSaved(err error) {
	was := r.stateErr.Load()
	switch {
	case err != nil:
		why := err.Error()
		r.stateErr.Store(&why)
		if was == nil {
			r.cfg.Logger.Error("state is not saved", slog.Any("error", err))
		}
	case was != nil:
		r.stateErr.Store(nil)
		r.cfg.Logger.Info("state is saved again")
	}
}
