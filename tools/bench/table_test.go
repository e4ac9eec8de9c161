//go:build unix

package bench

import (
	"fmt"
	"io"
	"maps"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
	"time"
)

// A cell identifies one entry of the table: a unit, a figure, and the implementation measured.
type cell struct{ unit, figure, with string }

// A table has a value for each round of each cell.
type table struct {
	round  map[cell]float64 // The one that is being measured.
	rounds map[cell][]float64
	order  []cell // As they were measured.
}

// measured is the table of this run.
var measured = table{map[cell]float64{}, map[cell][]float64{}, nil}

// report is [testing.B.ReportMetric], for the table, too.
func report(b *testing.B, value float64, unit string) {
	b.ReportMetric(value, unit)
	figure, with, _ := strings.Cut(strings.TrimPrefix(b.Name(), "Benchmark"), "/with=")
	// Package testing runs each benchmark several times, and the last run is the longest.
	measured.round[cell{unit, figure, with}] = value
	if c := (cell{unit, figure, "tandem"}); !slices.Contains(measured.order, c) {
		measured.order = append(measured.order, c)
	}
}

// endRound adds what the round has measured.
func (t *table) endRound() {
	for c, v := range t.round {
		t.rounds[c] = append(t.rounds[c], v)
	}
	clear(t.round)
}

// units are what is measured, in the order of the table.
var units = []struct{ unit, title string }{
	{"ns/op", "time"},
	{"p99-ns/op", "time, 99th percentile"},
	{"cpu-ns/op", "processor time"},
	{"total-cpu-ns/op", "the same with the broker's"},
	{"mallocs/op", "allocations"},
	{"opener-B/op", "bytes, opener"},
	{"server-B/op", "bytes, server"},
}

// print writes medians of the rounds. The ratio of a figure is the median of the
// rounds' own ratios; beside it are the least and the most of them.
func (t *table) print(w io.Writer) error {
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, u := range units {
		fmt.Fprintf(tw, "\n%s\ttandem\traw\ttandem / raw\tleast … most\n", u.title)
		for _, c := range t.order {
			if c.unit != u.unit {
				continue
			}
			ours, raw := t.rounds[c], t.rounds[cell{c.unit, c.figure, "raw"}]
			fmt.Fprintf(tw, "%s\t%s", c.figure, c.format(median(ours)))
			if len(raw) == len(ours) {
				ratios := slices.Clone(ours)
				for i := range ratios {
					ratios[i] /= raw[i]
				}
				fmt.Fprintf(tw, "\t%s\t%.2f ×\t%.2f … %.2f", c.format(median(raw)), median(ratios), slices.Min(ratios), slices.Max(ratios))
			}
			fmt.Fprintln(tw)
		}
	}
	return tw.Flush()
}

func (c cell) format(v float64) string {
	if strings.HasSuffix(c.unit, "ns/op") {
		return time.Duration(v).String()
	}
	return fmt.Sprintf("%.2f", v)
}

// median returns the value in the middle, or between the two there.
func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	n := len(sorted)
	return (sorted[(n-1)/2] + sorted[n/2]) / 2
}

// machine describes the machine, on which the figures depend.
func machine() string {
	load, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		load = []byte("unknown")
	}
	return fmt.Sprintf("%s, %d cores, load %s", runtime.Version(), runtime.NumCPU(), strings.TrimSpace(string(load)))
}

// The ratio is the median of the rounds' own, not that of the medians: here the
// latter would be 0.67.
func TestTable_ratiosAreOfRounds(t *testing.T) {
	ours, raw := cell{"mallocs/op", "Call", "tandem"}, cell{"mallocs/op", "Call", "raw"}
	tab := table{map[cell]float64{}, map[cell][]float64{}, []cell{ours}}
	for i, v := range []float64{200, 100, 300} {
		maps.Copy(tab.round, map[cell]float64{ours: v, raw: []float64{100, 300, 500}[i]})
		tab.endRound()
	}
	var out strings.Builder
	if err := tab.print(&out); err != nil {
		t.Fatal(err)
	}
	if want := "Call 200.00 300.00 0.60 × 0.33 … 2.00"; !strings.Contains(strings.Join(strings.Fields(out.String()), " "), want) {
		t.Errorf("no %q in\n%s", want, out.String())
	}
}
