// Package clocks compares the clock of a registrar with those of the others.
//
//  1. A round trip gives the range in which the difference to another clock must lie. Only the part of that range
//     that is certain counts, so a slow network or a stalled process raises no alarm.
//  2. A clock is wrong if it differs by more than [Limit] from that of a majority. Without such a majority, the
//     report says that clocks differ, and blames none.
//  3. Every round replaces the last one, so a report ends when the clock is corrected. A registrar that does not
//     answer keeps its last difference for ten seconds, and then does not count.
package clocks

import (
	"context"
	"encoding/binary"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/namespace"
	"github.com/tandem-actors/tandem/internal/base/sleep"
)

// Limit is how much two clocks may differ.
//
// Limit (cluster): Difference between the clocks of registrars: {}. `tandem check` warns.
const Limit = time.Second

const (
	askEvery   = 2 * time.Second
	askTimeout = time.Second
	keepFor    = 10 * time.Second // How long a difference counts that cannot be measured again.
)

// A Bus carries the questions and answers.
type Bus interface {
	Request(ctx context.Context, subject string, data []byte) ([]byte, error)
	Publish(subject, reply string, data []byte) error
	Subscribe(subject, queue string, handle func(subject, reply string, data []byte)) (stop func(), err error)
}

// A Registrar is the owner of a clock.
type Registrar struct {
	Name string
	ID   identity.UUID
}

// A Config configures a [Monitor]. Only Now may be zero.
type Config struct {
	Bus   Bus
	Realm string
	Self  Registrar
	// Others returns the other registrars that are alive.
	Others func() []Registrar
	// Now reads the clock. If nil, it is [time.Now].
	Now func() time.Time
}

// A Monitor tells other registrars the time, and asks for theirs. It is safe for concurrent use.
type Monitor struct {
	cfg         Config
	unsubscribe func()
	stop        context.CancelFunc
	running     sync.WaitGroup

	mu     sync.Mutex // Guards report.
	report Report
}

// Start starts a monitor, which answers other registrars with the time in Unix microseconds, and periodically compares
// their clocks with its own. The caller must close it.
func Start(cfg Config) (m *Monitor, err error) {
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	m = &Monitor{cfg: cfg}
	m.unsubscribe, err = cfg.Bus.Subscribe(m.subject(cfg.Self), "", func(_, reply string, _ []byte) {
		if reply != "" { // If the answer is lost, the next round asks again.
			_ = cfg.Bus.Publish(reply, "", binary.BigEndian.AppendUint64(nil, uint64(cfg.Now().UnixMicro())))
		}
	})
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.Background())
	m.stop = stop
	m.running.Go(func() { m.run(ctx) })
	return m, nil
}

// Close stops m and waits for its goroutines.
func (m *Monitor) Close() {
	m.stop()
	m.unsubscribe()
	m.running.Wait()
}

// Report returns the result of the last round.
func (m *Monitor) Report() Report {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.report
}

// subject returns where r tells the time. Nodes can neither publish nor subscribe there.
func (m *Monitor) subject(r Registrar) string {
	return namespace.Of(m.cfg.Realm) + "reg.clock." + r.ID.String()
}

// A sample is a reading, and when it was taken. The zero value is too old to count.
type sample struct {
	reading
	taken time.Time
}

// run compares the clocks periodically until ctx is done. A registrar that misses a round keeps its last reading for
// keepFor, so that one lost answer does not change the report.
func (m *Monitor) run(ctx context.Context) {
	var last map[Registrar]sample
	for pause := time.Duration(0); sleep.For(ctx, pause) == nil; pause = askEvery {
		others := m.cfg.Others()
		samples := make([]sample, len(others))
		var asking sync.WaitGroup
		for i, r := range others {
			samples[i] = last[r]
			asking.Go(func() {
				if read, ok := m.measure(ctx, r); ok {
					samples[i] = sample{read, time.Now()}
				}
			})
		}
		asking.Wait()
		last = make(map[Registrar]sample)
		// A reading is an offset from the local clock, so this registrar's own is zero.
		readings := []reading{{name: m.cfg.Self.Name}}
		for i, s := range samples {
			if time.Since(s.taken) < keepFor {
				last[others[i]], readings = s, append(readings, s.reading)
			}
		}
		m.mu.Lock()
		m.report = judge(readings)
		m.mu.Unlock()
	}
}

// measure asks r for the time, and returns the range in which the offset of its clock must lie: r read its clock at
// some point during the round trip. ok is false without a valid answer, or if the local clock was set back meanwhile.
func (m *Monitor) measure(ctx context.Context, r Registrar) (_ reading, ok bool) {
	ctx, stop := context.WithTimeout(ctx, askTimeout)
	defer stop()
	// Round drops the monotonic reading, which stands still while the machine is suspended.
	sent := m.cfg.Now().Round(0)
	answer, err := m.cfg.Bus.Request(ctx, m.subject(r), nil)
	received := m.cfg.Now().Round(0)
	// The answer is the time in Unix microseconds, in 8 bytes.
	if err != nil || len(answer) < 8 || received.Before(sent) {
		return reading{}, false
	}
	theirs := time.UnixMicro(int64(binary.BigEndian.Uint64(answer)))
	return reading{r.Name, theirs.Sub(received).Seconds(), theirs.Sub(sent).Seconds()}, true
}
