package actorcontext

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// The tables, spelled out, are a reviewed text: run with -rewrite to accept a
// change.
func TestTable_isAsReviewed(t *testing.T) {
	var b strings.Builder
	line := func(s State, verb string, what fmt.Stringer, to State) {
		switch to {
		case illegal:
		case late:
			fmt.Fprintf(&b, "%-8s %-8s %-11s late\n", s, verb, what)
		default:
			fmt.Fprintf(&b, "%-8s %-8s %-11s %s\n", s, verb, what, to)
		}
	}
	for s := Idle; s < numStates; s++ {
		for k := Open; k < numKinds; k++ {
			line(s, "sends", k, sends[s][k])
		}
		for k := Open; k < numKinds; k++ {
			line(s, "receives", k, receives[s][k])
		}
		for e := range numEvents {
			line(s, "is", e, happens[s][e])
		}
	}
	golden(t, "testdata/table.txt", b.String())
}

// A move is something that a side does or that happens to it, and the state
// that follows.
type move struct {
	name string
	to   State
}

// moves lists what may happen to side in state s: what it sends, what it
// receives, and events.
func moves(side Side, s State) (sent, received, events []move) {
	for k := Open; k < numKinds; k++ {
		if to := sends[s][k]; says[side][k] && to != illegal {
			sent = append(sent, move{k.String(), to})
		}
		if to := receives[s][k]; says[side.Peer()][k] && to != illegal {
			received = append(received, move{k.String(), to})
		}
	}
	for e := range numEvents {
		if to := happens[s][e]; to != illegal {
			events = append(events, move{e.String(), to})
		}
	}
	return sent, received, events
}

// reachable lists the states of side, as they stand in the table.
func reachable(side Side) []State {
	found := []State{Idle}
	for i := 0; i < len(found); i++ {
		sent, received, events := moves(side, found[i])
		for _, m := range slices.Concat(sent, received, events) {
			if m.to != late && !slices.Contains(found, m.to) {
				found = append(found, m.to)
			}
		}
	}
	slices.Sort(found)
	return found
}

// STATES.md draws what the tables say: run with -rewrite after a change.
func TestStates_documentIsWhatTheTablesSay(t *testing.T) {
	var b strings.Builder
	b.WriteString(statesIntro)
	for side := range Side(2) {
		name := side.String()
		fmt.Fprintf(&b, "\n## The %s\n\n```mermaid\nstateDiagram-v2\n", name)
		draw(&b, side)
		b.WriteString("```\n\n| while | it may send | it may get | dropped and counted | without a message |\n|---|---|---|---|---|\n")
		for _, s := range reachable(side) {
			sent, received, events := moves(side, s)
			fmt.Fprintf(&b, "| **%v** | %s | %s | %s | %s |\n", s,
				list(s, sent), list(s, received), lateOnes(received), list(s, events))
		}
	}
	golden(t, "STATES.md", b.String())
}

const statesIntro = `<!-- Written by TestStates_documentIsWhatTheTablesSay from the tables in state.go; rerun it with -rewrite. -->

# The states of a context

Each side of a context, the parent that opened it and the child that runs the endpoint, is a machine of its own.
The tables of both are in [state.go](state.go), the rules (R1 to R13) in [doc.go](doc.go), worked examples in
[testdata/transcripts](testdata/transcripts).

| state | what it means |
|---|---|
| idle | nothing was sent or received |
| opening | Open is out, Started is not |
| calling | Call is out; only its end comes back |
| running | Started is out; values go both ways |
| ending | a cancel is out; only the end comes back |
| draining | the child has failed; messages that it sent before may still come |
| done | nothing more comes that matters |

In the diagrams an arrow says what makes a side change its state: what it *sends*, what it *gets*, or that it *lost*
its peer. What leaves the state as it is stands in the tables only: there, *x → y* leads to another state,
*x* alone stays. Whatever neither names breaks the protocol: to send it is the task's mistake (` + "`UseError`" + `, nothing is sent),
to get it is the peer's (` + "`PeerError`" + `, the context is lost). A number that was seen before is dropped in every state. From draining a side goes to done by itself with the last of the
messages that precede the error.
`

// draw writes the arrows between different states, one for each pair.
func draw(b *strings.Builder, side Side) {
	fmt.Fprintf(b, "    [*] --> %v\n", Idle)
	for _, s := range reachable(side) {
		labels := map[State][]string{}
		note := func(verb string, ms []move) {
			group := map[State][]string{}
			for _, m := range ms {
				if m.to != late && m.to != s {
					group[m.to] = append(group[m.to], m.name)
				}
			}
			for to, names := range group {
				labels[to] = append(labels[to], strings.TrimSpace(verb+" "+strings.Join(names, " or ")))
			}
		}
		sent, received, events := moves(side, s)
		note("sends", sent)
		note("gets", received)
		note("", events)
		if s == Draining {
			labels[Done] = append([]string{"has all that precedes the error"}, labels[Done]...)
		}
		for to := range numStates {
			if len(labels[to]) > 0 {
				fmt.Fprintf(b, "    %v --> %v: %s\n", s, to, strings.Join(labels[to], ", "))
			}
		}
		if s == Done {
			fmt.Fprintf(b, "    %v --> [*]\n", s)
		}
	}
}

// list names the moves that are not dropped.
func list(from State, ms []move) string {
	var names []string
	for _, m := range ms {
		switch m.to {
		case late:
		case from:
			names = append(names, m.name)
		default:
			names = append(names, fmt.Sprintf("%s → %v", m.name, m.to))
		}
	}
	return dash(names)
}

func lateOnes(ms []move) string {
	var names []string
	for _, m := range ms {
		if m.to == late {
			names = append(names, m.name)
		}
	}
	return dash(names)
}

func dash(names []string) string {
	if names == nil {
		return "–"
	}
	return strings.Join(names, ", ")
}
