package node

import (
	"strings"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/tagged"
	"github.com/tandem-actors/tandem/internal/base/weblink"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/journal"
)

// addCall adds the record of the failed call that x explains, if it does. find returns nil for any other id.
func (x *explained) addCall(links weblink.Base, find func(id string) (*journal.Run, *runs.Failure)) {
	if x.Outcome == journal.OutcomeRunning || x.Of != runs.KindContext && x.Job == (identity.UUID{}) {
		return
	}
	// A call has the id that its entrance tells: that of its context, or that of its request.
	if x.Call, x.Error = find(x.ID); x.Call == nil && x.Of == runs.KindContext {
		x.Call, x.Error = find(x.Opener.UUID.String())
	}
	if x.Call != nil {
		x.Link = links.Explain(x.Call.ID)
	}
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
