package queue

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

// This file describes unknown runs for people.

// SilentNodesOf groups the runs in the state unknown by their node, or by the node that they were handed to. A node's
// SettlesAt is the latest among its runs, or zero if that time is unknown for any of them. Since and Behind are not
// set.
//
// A run is unknown while its node does not answer, and is declared lost at SettlesAt.
func SilentNodesOf(all []journal.Run) (nodes []SilentNode) {
	index := make(map[identity.NodeID]int)
	for _, r := range all {
		if r.State != journal.RunUnknown {
			continue
		}
		id := cmp.Or(r.To, r.Node)
		if _, ok := index[id]; !ok {
			index[id] = len(nodes)
			nodes = append(nodes, SilentNode{Node: id, SettlesAt: r.SettlesAt})
		}
		n := &nodes[index[id]]
		n.Runs++
		if r.SettlesAt.IsZero() || !n.SettlesAt.IsZero() && r.SettlesAt.After(n.SettlesAt) {
			n.SettlesAt = r.SettlesAt
		}
	}
	return nodes
}

// Describe says how many runs are in the state unknown because n does not answer, when they will be settled (declared
// lost) if that time is known, and how many queued runs wait behind them.
func (n *SilentNode) Describe(now time.Time) string {
	text := fmt.Sprintf("node %v is silent: %s unknown", n.Node, countRuns(n.Runs))
	if !n.SettlesAt.IsZero() {
		left := max(0, n.SettlesAt.Sub(now)).Round(time.Second)
		text += fmt.Sprintf(", and will be settled by %s (in %v)", n.SettlesAt.UTC().Format(time.RFC3339), left)
	}
	if n.Behind > 0 {
		text += fmt.Sprintf("; %s held up by that", countRuns(n.Behind))
	}
	return text
}

// countRuns returns the start of a sentence about n runs, with its verb.
func countRuns(n int) string {
	if n == 1 {
		return "1 run is"
	}
	return fmt.Sprintf("%d runs are", n)
}

// HintSettle ends with the command that settles the runs of node now. That has the uuid, because the next node on the
// machine has the same name.
func HintSettle(node identity.NodeID) string {
	return fmt.Sprintf("if that machine is off, an admin settles its runs now with: tandem evict --dead %v --reason gone", node.UUID)
}

// MostUrgent returns up to limit of the nodes. Those that hold up the most runs come first.
func MostUrgent(nodes []SilentNode, limit int) []SilentNode {
	nodes = slices.Clone(nodes)
	slices.SortStableFunc(nodes, func(a, b SilentNode) int { return cmp.Compare(b.Behind, a.Behind) })
	return nodes[:min(len(nodes), limit)]
}

// NamedSilent returns the nodes that [DescribeSilent] names, in its order.
func NamedSilent(nodes []SilentNode) []SilentNode { return MostUrgent(nodes, maxNamed) }

// DescribeSilent describes up to maxNamed nodes that do not answer, and counts the others in a last text. Nodes that
// hold up runs come first. Each text ends with a hint at the command that declares the node's runs lost, which finish
// adapts to the reader.
func DescribeSilent(nodes []SilentNode, now time.Time, finish func(hint string) string) (texts []string) {
	for _, n := range NamedSilent(nodes) {
		texts = append(texts, n.Describe(now)+"; "+finish(HintSettle(n.Node)))
	}
	if len(nodes) > maxNamed {
		texts = append(texts, fmt.Sprintf("further silent nodes with unknown runs: %d", len(nodes)-maxNamed))
	}
	return texts
}
