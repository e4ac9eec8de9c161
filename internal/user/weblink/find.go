package weblink

import (
	"cmp"
	"context"
	"encoding/json"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/address"
	"github.com/tandem-actors/tandem/internal/base/namespace"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/link/hedge"
)

const (
	// A Finder asks all registrars if one takes longer than slow, gives up after askTimeout, and asks again after refresh.
	slow       = 200 * time.Millisecond
	askTimeout = 5 * time.Second
	refresh    = 5 * time.Second
	// firstWait is how long after its start a Finder lets callers wait for the first answer.
	firstWait = time.Second
)

// Subject returns the subject at which registrars tell the address.
func Subject(realm string) string {
	return namespace.Of(cmp.Or(realm, identity.DefaultRealm)) + "api.dashboard"
}

// An answer is an Address on its way to another process.
type answer struct {
	URL        string `json:"url"`
	LoopbackID string `json:"place,omitempty"` // If it is set, only processes with this [address.LoopbackID] can use URL.
}

// Serve tells a to every [Finder] that asks, until bus closes. It does nothing if a has no Base, so that another
// registrar answers.
func Serve(bus hedge.Bus, realm string, a Address) error {
	if a.Base == "" {
		return nil
	}
	told := answer{URL: string(a.Base)}
	if a.IsLocal {
		told.LoopbackID = address.LoopbackID()
	}
	text, err := json.Marshal(told)
	if err == nil {
		_, err = hedge.Serve(bus, Subject(realm), 1, func([]byte) []byte { return text })
	}
	return err
}

// A Finder asks the registrars for the address of the dashboard, in the background. It is safe for concurrent use. The nil
// Finder knows no address.
type Finder struct {
	latest atomic.Pointer[Address]
	asked  <-chan struct{} // It is closed when the first question has ended, or after firstWait.
	stop   context.CancelFunc
	wg     sync.WaitGroup
}

// Watch returns a Finder that asks at once, and again every few seconds, because registrars come and go. The caller must
// close it.
func Watch(bus hedge.Bus, realm string) *Finder {
	ctx, stop := context.WithCancel(context.Background())
	first, endFirst := context.WithTimeout(ctx, firstWait)
	f := &Finder{asked: first.Done(), stop: stop}
	f.latest.Store(new(Address))
	f.wg.Go(func() {
		for again := true; again; again = sleep.For(ctx, refresh) == nil {
			f.latest.Store(new(ask(ctx, bus, realm)))
			endFirst()
		}
	})
	return f
}

// ask returns the address that a registrar tells, or none if this machine cannot use it.
func ask(ctx context.Context, bus hedge.Bus, realm string) Address {
	ctx, stop := context.WithTimeout(ctx, askTimeout)
	defer stop()
	var a answer
	text, err := hedge.Ask(ctx, bus, Subject(realm), nil, slow)
	if err != nil || json.Unmarshal(text, &a) != nil {
		return Address{}
	}
	if a.LoopbackID != "" && a.LoopbackID != address.LoopbackID() { // It is the loopback address of another machine.
		return Address{}
	}
	base, _ := Parse(a.URL) // After an error it is empty.
	return Address{Base: base, IsLocal: a.LoopbackID != ""}
}

// Address returns the latest answer, or the zero Address. It waits only for the first answer, and only in the first second
// after [Watch].
func (f *Finder) Address() Address {
	if f == nil {
		return Address{}
	}
	<-f.asked
	return *f.latest.Load()
}

// Close stops asking. It may be called twice.
func (f *Finder) Close() {
	if f != nil {
		f.stop()
		f.wg.Wait()
	}
}
