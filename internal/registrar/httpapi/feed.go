package httpapi

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

// feedSize is how many of the last events are kept. A reader that is further behind starts over.
const feedSize = 4096

// indexPattern is what [index.String] returns.
const indexPattern = "^[0-9a-f]{8}-[0-9]{1,19}$"

// An index is a position between two events of one run of a registrar.
type index struct {
	epoch string // Identifies the registrar process, because each numbers its events anew.
	n     uint64 // number of the event before the position
}

// String returns the form that the API shows: RUN-N.
func (i index) String() string { return fmt.Sprintf("%s-%d", i.epoch, i.n) }

// IsIndex reports whether text looks like an index, of any registrar.
func IsIndex(text string) bool {
	ok, err := regexp.MatchString(indexPattern, text)
	return ok && err == nil
}

// parseIndex parses an index of the form RUN-N, where RUN identifies a registrar process and N is the number of one of
// its events. Malformed text yields the zero index, which matches no registrar, so its reader starts over.
func parseIndex(text string) index {
	run, number, _ := strings.Cut(text, "-")
	n, err := strconv.ParseUint(number, 10, 63)
	if err != nil {
		return index{}
	}
	return index{run, n}
}

// An indexParam is an index in a request.
type indexParam string

// Schema implements [huma.SchemaProvider].
func (indexParam) Schema(huma.Registry) *huma.Schema {
	return &huma.Schema{Type: huma.TypeString, Pattern: indexPattern, Examples: []any{"1f2e3d4c-42"}}
}

// A feed holds a registrar's latest events for all streams and blocking queries, so that together they cost the
// registrar a single watcher.
type feed struct {
	*journal.Ring[discovery.Event] // Event n has number n.

	registrar Registrar
	watcher   *discovery.Watcher
	epoch     string
}

// newFeed returns an empty feed. The caller must run follow to fill it.
func newFeed(of Registrar) *feed {
	// The 0 leaves no room for routine events, which readers may miss unnoticed. The feed has none.
	f := &feed{Ring: journal.NewRing[discovery.Event](feedSize, 0), registrar: of, watcher: of.Watch()}
	status := of.Status() // Call Status after Watch, so that the watcher gets every later event.
	// The epoch identifies this registrar process, because each one numbers its events anew.
	f.epoch = epochOf(status.ID)
	// Continue the registrar's numbering of events.
	f.Skip(status.Events)
	return f
}

// epochOf returns the RUN of indexes: the last eight digits of the registrar's uuid. The first eight
// are the time, and stay the same for a minute, in which a registrar may restart.
func epochOf(id identity.UUID) string {
	text := id.String()
	return text[len(text)-8:]
}

// follow copies the registrar's events into the feed, until stop or the registrar is closed. It then closes the feed.
func (f *feed) follow(stop <-chan struct{}) {
	defer f.Close()
	defer f.watcher.Close()
	for {
		select {
		case e, ok := <-f.watcher.Events():
			if !ok {
				return
			}
			f.take(e)
		case <-stop:
			return
		}
	}
}

// take adds an event, unless it is from before the feed began. If the watcher has missed events,
// no event from before the gap is kept.
func (f *feed) take(e discovery.Event) {
	last := f.Last()
	switch {
	case e.Type == discovery.EventReset:
		f.Skip(f.registrar.Status().Events) // The current count covers all missed events.
		return
	case e.Index <= last:
		return
	case e.Index != last+1:
		f.Skip(e.Index - 1)
	}
	// false says that the event is not routine, so readers that miss it are told.
	f.Add(&e, false)
}

// now returns the index after the last event.
func (f *feed) now() index { return index{f.epoch, f.Last()} }

// has reports whether at is an index that this run of the registrar has given out.
func (f *feed) has(at index) bool { return at.epoch == f.epoch && at.n <= f.Last() }

// maxBatch is how many events a reader gets at a time.
const maxBatch = 256
