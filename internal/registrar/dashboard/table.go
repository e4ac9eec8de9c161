package dashboard

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// maxRows is how many actors the table shows.
const maxRows = 100

// A table is the part of the registry that a page shows.
type table struct {
	Total    int                `json:"total"`    // All actors.
	Selected int                `json:"selected"` // Actors that match the filter.
	Rows     []discovery.Record `json:"rows"`     // The first of those.
}

// orders are the orders of the table. Equal rows keep the order of the view, since sorting is
// stable.
var orders = map[string]func(a, b *discovery.Record) int{
	"name":       func(a, b *discovery.Record) int { return strings.Compare(a.Actor.Name, b.Actor.Name) },
	"node":       func(a, b *discovery.Record) int { return strings.Compare(a.Actor.Node.Name, b.Actor.Node.Name) },
	"state":      func(a, b *discovery.Record) int { return strings.Compare(string(a.State), string(b.State)) },
	"registered": func(a, b *discovery.Record) int { return a.Registered.Compare(b.Registered) },
	"heard":      func(a, b *discovery.Record) int { return a.NodeLastSeen.Compare(b.NodeLastSeen) },
}

// actors answers with the table of the actors that match the parameter filter. The parameter sort names a column, with
// a leading "-" for descending order.
func (d *Dashboard) actors(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	t := tableOf(d.cfg.Look().withoutAnnouncers().Actors, q.Get("filter"), strings.TrimPrefix(q.Get("sort"), "-"), strings.HasPrefix(q.Get("sort"), "-"))
	w.Header().Set("Content-Type", web.JSON)
	_ = json.NewEncoder(w).Encode(t) // The page is gone if it fails.
}

// tableOf returns the first maxRows actors that match every word of filter, sorted by the column order, descending if
// down is set. actors must be sorted by name, so that order needs no sorting.
func tableOf(actors []discovery.Record, filter, order string, down bool) table {
	words := strings.Fields(strings.ToLower(filter))
	selected := make([]*discovery.Record, 0, len(actors))
	for i := range actors {
		if matches(&actors[i], words) {
			selected = append(selected, &actors[i])
		}
	}
	if compare := orders[order]; compare != nil && (order != "name" || down) {
		slices.SortStableFunc(selected, func(a, b *discovery.Record) int {
			if down {
				a, b = b, a
			}
			return compare(a, b)
		})
	}
	t := table{Total: len(actors), Selected: len(selected), Rows: []discovery.Record{}}
	for _, r := range selected[:min(len(selected), maxRows)] {
		row := *r
		row.Endpoints = job.Functions(r.Actor.Name, r.Endpoints)
		t.Rows = append(t.Rows, row)
	}
	return t
}

// minID is the length from which a word can match a part of a uuid.
const minID = 6

// matches reports whether each of the lowercase words occurs in the actor's name, node, state, endpoints or uuid. Short
// words are not compared with the uuid, where they would match by chance. A # stands for any number, so feed-# matches
// feed-17. The name is searched both in its escaped form and as it is shown to people.
func matches(r *discovery.Record, words []string) bool {
	if len(words) == 0 {
		return true
	}
	text := strings.ToLower(strings.Join(append([]string{r.Actor.Name, actorname.Shown(r.Actor.Name), r.Actor.Node.Name, string(r.State)}, r.Endpoints...), "\n"))
	for _, word := range words {
		isID := len(word) >= minID && strings.Contains(r.Actor.UUID.String(), word)
		if !isID && !strings.Contains(text, word) && !strings.Contains(maskNumbers(text), word) {
			return false
		}
	}
	return true
}
