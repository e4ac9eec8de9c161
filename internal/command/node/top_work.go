package node

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
)

const (
	maxWorkRows = 30  // How many names the table of work shows.
	unknown     = "-" // Stands for a figure in that table.
)

// workLines returns a table of the names that have or may have had work, the busiest first.
func (s *snapshot) workLines() []string {
	if s.workErr != nil {
		return []string{"THE COUNTS OF WORK ARE UNKNOWN: " + failure(s.workErr).Error()}
	}
	ended := func(p httpapi.NamedPool) int64 {
		if p.LastHour == nil {
			return 0
		}
		return p.LastHour.Ended
	}
	// A name without a type has only a queue, or a node that has never answered.
	isIdle := func(p httpapi.NamedPool) bool {
		return p.Type == "" || !p.Uncounted && int64(p.Running+p.Waiting)+ended(p) == 0
	}
	busy := slices.DeleteFunc(slices.Clone(s.work.Pools), isIdle)
	if len(busy) == 0 {
		return nil
	}
	slices.SortStableFunc(busy, func(a, b httpapi.NamedPool) int {
		return cmp.Or(cmp.Compare(b.Waiting, a.Waiting), cmp.Compare(ended(b), ended(a)))
	})
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	_, _ = fmt.Fprint(table, "NAME\tTYPE\tRUNNING\tWAITING\tENDED/MIN\tENDED/HOUR\tFAILED/HOUR\tMEAN") // A Builder does not fail.
	for i := range busy[:min(len(busy), maxWorkRows)] {
		_, _ = fmt.Fprint(table, "\n", strings.Join(workRow(&busy[i]), "\t"))
	}
	_ = table.Flush()
	lines := strings.Split(text.String(), "\n")
	if more := len(busy) - maxWorkRows; more > 0 {
		lines = append(lines, fmt.Sprintf("and %d more names with work", more))
	}
	return lines
}

// workRow returns the cells for one name.
func workRow(p *httpapi.NamedPool) []string {
	figure := func(of *httpapi.JobCounts, n int64) string {
		if of.Uncounted {
			return unknown
		}
		return strconv.FormatInt(n, 10)
	}
	name := shownName(p.Name)
	running, mean := strconv.Itoa(p.Running), unknown
	if p.Type == httpapi.TypeEntity {
		name = squeeze(actorname.HostedQueue(p.Name))
	}
	if p.Type == httpapi.TypeTopic || p.Uncounted {
		running = unknown
	}
	waiting := strconv.Itoa(p.Waiting)
	if p.Uncounted && p.Waiting == 0 { // Only the queue is known to be empty.
		waiting = unknown
	}
	uncounted := &httpapi.JobCounts{Uncounted: true}
	minute, hour := cmp.Or(p.LastMinute, uncounted), cmp.Or(p.LastHour, uncounted)
	if hour.MeanSeconds != nil {
		took := time.Duration(*hour.MeanSeconds * float64(time.Second)).Round(time.Microsecond)
		if took >= 10*time.Millisecond {
			took = took.Round(time.Millisecond)
		}
		mean = max(took, time.Microsecond).String()
	}
	if p.Partial {
		mean += "  (a node does not count, so these may be too low)"
	}
	return []string{name, p.Type, running, waiting, figure(minute, minute.Ended), figure(hour, hour.Ended), figure(hour, hour.Failed), mean}
}
