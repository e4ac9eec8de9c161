package node

import (
	"fmt"
	"iter"
	"strings"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/codec/tagged"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/remote"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/lookup"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
	"github.com/tandem-actors/tandem/internal/user/weblink"
)

// An explained is an explanation as the command prints it.
type explained struct {
	httpapi.Head
	journal.Explanation
	Link string `json:"link,omitempty"`
	lookup.Details
}

// setLink points x to its page in the dashboard. A failed call has a page of its own.
func (x *explained) setLink(links weblink.Base) {
	x.Link = links.Of(x.Of, x.ID)
	if x.Call != nil {
		x.Link = links.Explain(x.Call.ID)
	}
}

// Table is the explanation in words.
func (x explained) Table() cli.Table {
	lines := append(x.Lines(), x.callLines()...)
	if x.Schedule != "" {
		lines = append(lines, "", "started by the schedule "+x.Schedule)
	}
	if x.Repeats != (identity.UUID{}) {
		lines = append(lines, "", "a retry of run "+journal.Short(x.Repeats))
	}
	if x.RetriedAs != (identity.UUID{}) {
		lines = append(lines, "", "retried as run "+journal.Short(x.RetriedAs))
	}
	if len(x.Attempts) > 0 {
		lines = append(lines, "", "earlier attempts; "+cli.Named("tandem logs --attempt N")+" prints their output:")
	}
	for _, a := range x.Attempts {
		lines = append(lines, cli.Moment(a.Ended)+"  "+remote.DescribeAttempt(&a))
	}
	lines = append(lines, x.descendantLines()...)
	return cli.Table{Text: lines}
}

// Names returns the name of the canceller, if there is one.
func (x explained) Names() iter.Seq[string] {
	if x.Canceller.IsZero() {
		return func(func(string) bool) {}
	}
	return cli.One(x.Canceller.Name)
}

// callLines returns what the record of a failed call adds to the explanation.
func (x explained) callLines() (lines []string) {
	if x.Call == nil {
		return nil
	}
	lines = []string{"", "failed call " + x.Call.ID.String() + ": " + x.Call.State}
	if x.Call.Parent != (identity.UUID{}) {
		lines = append(lines, "parent  "+x.Call.Parent.String())
	}
	if x.Call.Exit != nil || x.Call.State != journal.RunFailed {
		lines = append(lines, "reason  "+x.Call.Reason)
	}
	if e := x.Error; e != nil {
		if e.Type != "" {
			lines = append(lines, "type    "+e.Type)
		}
		for line := range strings.Lines(tagged.ShowTrace(e.Stack)) {
			lines = append(lines, strings.TrimSuffix(line, "\n"))
		}
		lines = append(lines, cli.Named("tandem logs "+journal.Short(x.Call.ID))+" prints its last output")
	}
	return lines
}

// descendantLines says who has canceled descendants, and how to list them.
func (x explained) descendantLines() []string {
	if len(x.DescendantCancels) == 0 {
		return nil
	}
	lines := []string{""}
	for _, c := range x.DescendantCancels {
		what := "descendants were"
		if c.Runs == 1 {
			what = "descendant was"
		}
		lines = append(lines, strings.TrimSuffix(fmt.Sprintf("%d %s canceled by %v: %s", c.Runs, what, c.Canceller, c.Reason), ": "))
	}
	if x.MoreDescendantCancels {
		lines = append(lines, "… and perhaps more")
	}
	return append(lines, cli.Named("list them with: tandem runs --state canceled --tree "+lookup.RootOf(&x.Explanation).String()))
}
