package node

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mattn/go-runewidth"
	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/base/usertext"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/cli/asking"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
)

const (
	redrawInterval = time.Second
	maxActors      = 5000 // how many actors are shown; tandem actors finds the others
)

func topCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "top",
		Short: "Show nodes, actors and what they run, updated every second",
		Long: `Show all nodes with their actors, and what each actor runs: the endpoint, the last
digits of the id of the job, the caller, and for how long. Pools that share a name share
their jobs: above the nodes is what they do together. "direct to" names the nodes that a
node reaches without NATS.

Pools, Go actors, kinds of entities and topics that have work also get a row: what runs
and waits now, and what has ended in the last minute and hour. "-" stands for a figure
that is unknown. Ended jobs show within 10 seconds.

Queued runs have a line for each name, even if no pool has it. A pool counts all queued
runs of one owner as one waiting job.

The screen is updated every second. Arrow keys scroll, q quits. If the output is not a
terminal, it is printed once.

"tandem cancel" takes these ids. So does "tandem explain", even after the job has ended.`,
		Args: cli.Args(),
	}
	a := addAsker(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		c, err := a.client()
		if err != nil {
			return err
		}
		defer c.Close()
		first, err := a.fetch(cmd.Context(), c, true)
		hasOnlyGateway := usertext.Env(gatewayVar) != "" && a.addrs[0] == asking.DefaultAddr
		if err = failure(err); err != nil && cli.CodeOf(err) == cli.Unreachable && hasOnlyGateway {
			return cli.WithHint(err, "this command cannot use $"+gatewayVar+", but tandem runs --active can")
		} else if err != nil {
			return err
		}
		in, inIsFile := cmd.InOrStdin().(*os.File)
		out, outIsFile := cmd.OutOrStdout().(*os.File)
		hasKeyboard := inIsFile && term.IsTerminal(int(in.Fd()))
		hasScreen := outIsFile && term.IsTerminal(int(out.Fd()))
		if !hasKeyboard || !hasScreen {
			_, err := fmt.Fprintln(cmd.OutOrStdout(), strings.Join(first.lines(time.Now()), "\n"))
			return err
		}
		return a.watch(cmd.Context(), c, first, in, out)
	}
	return cmd
}

// A snapshot is the state of the cluster at one moment.
type snapshot struct {
	nodes    httpapi.Nodes
	actors   httpapi.Actors
	contexts httpapi.Contexts
	work     httpapi.Pools
	workErr  error // why work is unknown, or nil
	queues   queue.Status
	queueErr error // why queues is unknown, or nil
	err      error // why the latest update failed, or nil
}

// fetch gets a snapshot from the registrar. Unless fresh is set, its contexts may be a second old.
func (a *asker) fetch(ctx context.Context, c *httpapi.Client, fresh bool) (s snapshot, err error) {
	ctx, stop := context.WithTimeout(ctx, a.timeout)
	defer stop()
	if s.nodes, err = c.Nodes(ctx); err != nil {
		return s, err
	}
	if s.actors, err = c.Actors(ctx, httpapi.Query{Limit: maxActors, Sort: "node"}); err != nil {
		return s, err
	}
	var wg sync.WaitGroup
	wg.Go(func() { s.queues, s.queueErr = c.Queues(ctx) })
	wg.Go(func() { s.work, s.workErr = c.Pools(ctx) })
	s.contexts, err = c.Contexts(ctx, fresh)
	wg.Wait()
	return s, err
}

// watch draws s and its updates on the terminal, until the user quits or ctx is done.
func (a *asker) watch(ctx context.Context, c *httpapi.Client, s snapshot, in, out *os.File) error {
	before, err := term.MakeRaw(int(in.Fd()))
	if err != nil {
		return fmt.Errorf("terminal: %w", err)
	}
	// These sequences switch to the alternate screen and hide the cursor, and undo both.
	const enter, leave = "\x1b[?1049h\x1b[?25l", "\x1b[?25h\x1b[?1049l"
	_, _ = io.WriteString(out, enter) // If this write fails, so does draw.
	defer func() {
		_, _ = io.WriteString(out, leave)
		_ = term.Restore(int(in.Fd()), before)
	}()
	keys := make(chan string)
	done, stop := context.WithCancel(ctx)
	defer stop()
	go readKeys(done, in, keys) // A read from a terminal cannot be interrupted; it ends with the process.
	ticker := time.NewTicker(redrawInterval)
	defer ticker.Stop()
	for top := 0; ; {
		if top, err = draw(out, s.lines(time.Now()), top); err != nil {
			return err
		}
		select {
		case key := <-keys:
			move, ok := scrollKeys[key]
			// readKeys sends only keys that scroll or quit.
			if !ok {
				return nil
			}
			top += move
		case <-ticker.C:
			if next, err := a.fetch(ctx, c, false); err == nil {
				s = next
			} else {
				s.err = err
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// scrollKeys maps the sequences of the arrow and page keys to the number of lines that they scroll.
var scrollKeys = map[string]int{"\x1b[A": -1, "\x1b[B": 1, "\x1b[5~": -20, "\x1b[6~": 20, "\x1bOA": -1, "\x1bOB": 1}

// readKeys sends the keys that scroll or quit to keys, and "" at the end of the input.
func readKeys(ctx context.Context, in io.Reader, keys chan<- string) {
	buf := make([]byte, 256)
	for {
		n, err := in.Read(buf)
		for key, rest := nextKey(string(buf[:n])); key != "" || err != nil; key, rest = nextKey(rest) {
			// Ignore keys that neither scroll nor quit. In raw mode, Ctrl-C and Ctrl-D arrive as keys.
			if _, scrolls := scrollKeys[key]; !scrolls && !strings.Contains("qQ\x03\x04", key) {
				continue
			}
			select {
			case keys <- key:
			case <-ctx.Done():
				return
			}
			if key == "" {
				return
			}
		}
	}
}

// nextKey splits the first key off the input from a terminal. A key is one byte, or an escape sequence.
func nextKey(text string) (key, rest string) {
	end := min(1, len(text))
	if strings.HasPrefix(text, "\x1b[") || strings.HasPrefix(text, "\x1bO") {
		end = min(3, len(text))
		for end < len(text) && (text[end-1] < '@' || text[end-1] > '~') {
			end++
		}
	}
	return text[:end], text[end:]
}

// draw shows the lines that fit on the terminal, starting at index top. It returns top, adjusted to the range that can
// be scrolled.
func draw(out *os.File, lines []string, top int) (int, error) {
	width, height, err := term.GetSize(int(out.Fd()))
	if err != nil {
		return top, fmt.Errorf("terminal: %w", err)
	}
	top = max(0, min(top, len(lines)-height))
	_, err = io.WriteString(out, screen(lines[top:min(len(lines), top+height)], width))
	return top, err
}

// screen returns the terminal output that draws lines. Each line is cut to width columns; some characters take two.
func screen(lines []string, width int) string {
	cut := make([]string, len(lines))
	for i, line := range lines {
		cut[i] = runewidth.Truncate(line, width, "") + "\x1b[K"
	}
	return "\x1b[H" + strings.Join(cut, "\r\n") + "\x1b[J"
}

// lines formats the snapshot as a tree of nodes, their actors and the actors' contexts.
func (s *snapshot) lines(now time.Time) []string {
	lines := []string{fmt.Sprintf("%s, %d actors, %d jobs  %s", s.countNodes(), s.actors.Total, s.contexts.Total, now.Format(time.TimeOnly))}
	if s.err != nil {
		lines = append(lines, "out of date: "+failure(s.err).Error())
	}
	actors := make(map[identity.UUID][]identity.ActorID)
	for _, r := range s.actors.Actors {
		actors[r.Actor.Node.UUID] = append(actors[r.Actor.Node.UUID], r.Actor)
	}
	running := make(map[identity.UUID][]httpapi.Running)
	for _, c := range s.contexts.Contexts {
		// The actor is no longer registered, but its tasks have not ended.
		if running[c.Actor.UUID] == nil && !slices.ContainsFunc(actors[c.Actor.Node.UUID], c.Actor.Equal) {
			actors[c.Actor.Node.UUID] = append(actors[c.Actor.Node.UUID], c.Actor)
		}
		running[c.Actor.UUID] = append(running[c.Actor.UUID], c)
	}
	pools := make(map[identity.UUID]journal.Pool)
	for _, p := range s.contexts.Pools {
		pools[p.Actor.UUID] = p
	}
	if totals := append(s.poolLines(), s.queueLines(now)...); len(totals) > 0 {
		lines = append(append(lines, ""), totals...)
	}
	if table := s.workLines(); len(table) > 0 {
		lines = append(append(lines, ""), table...)
	}
	direct := s.contexts.Direct.Names(s.nodes.Nodes)
	for _, n := range s.nodes.Nodes {
		remark := n.Reason
		if peers := direct(n.Node.UUID); peers != "" {
			remark = "direct to " + peers
		}
		lines = append(lines, "", describeNode(n, remark))
		for _, a := range actors[n.Node.UUID] {
			line := "  " + shownName(a.Name)
			if p, ok := pools[a.UUID]; ok {
				line += "  " + describePool(p)
			}
			lines = append(lines, line)
			for _, c := range running[a.UUID] {
				lines = append(lines, "    "+describeContext(c, now))
			}
		}
	}
	if more := s.actors.Total - len(s.actors.Actors); more > 0 {
		lines = append(lines, "", fmt.Sprintf("and %d more actors", more))
	}
	for _, n := range s.contexts.Silent {
		lines = append(lines, "", squeeze(n.Name)+" did not report what it runs")
	}
	for i, line := range lines {
		lines[i] = strings.Map(cli.Printable, line)
	}
	return lines
}

// poolLines says what the pools of each name do together.
func (s *snapshot) poolLines() (lines []string) {
	noStorage := make(map[string]int)
	for _, p := range s.contexts.Pools {
		if p.Reason != "" {
			noStorage[p.Actor.Name]++
		}
	}
	for _, p := range s.contexts.Names {
		wait := "jobs wait"
		if p.Waiting == 1 {
			wait = "job waits"
		}
		line := fmt.Sprintf("%s  %d of %d workers busy on %d nodes, %d %s", shownName(p.Name), p.Busy, p.Workers, p.Nodes, p.Waiting, wait)
		if n := p.Down - noStorage[p.Name]; n > 0 {
			line += fmt.Sprintf(", NO WORKING WORKER on %d of them", n)
		}
		if n := noStorage[p.Name]; n > 0 {
			line += fmt.Sprintf(", CANNOT STORE FILES on %d of them", n)
		}
		lines = append(lines, line)
	}
	return lines
}

// maxSilentNodes is how many silent nodes top describes.
const maxSilentNodes = 3

// queueLines describes the queues that are in use, or says why they are unknown.
func (s *snapshot) queueLines(now time.Time) (lines []string) {
	if s.queueErr != nil {
		return []string{"QUEUED RUNS ARE UNKNOWN: " + s.queueErr.Error()}
	}
	for _, q := range s.queues.Queues {
		if !q.IsIdle() {
			lines = append(lines, describeQueue(&q, now))
		}
	}
	silent := queue.MostUrgent(s.queues.Silent, maxSilentNodes)
	for _, n := range silent {
		lines = append(lines, describeSilent(&n, now)...)
	}
	if more := len(s.queues.Silent) - len(silent); more > 0 {
		lines = append(lines, fmt.Sprintf("further silent nodes with unknown runs: %d", more))
	}
	return lines
}

// describeNode returns the line for one node.
func describeNode(n discovery.NodeRecord, remark string) string {
	line := fmt.Sprintf("%s  %s  version %s  %s", squeeze(n.Node.Name), httpapi.NodeState(n), squeeze(release.Describe(n.Version)), squeeze(remark))
	return strings.TrimRight(line, " ")
}

// describePool says what the workers of a pool are doing.
func describePool(p journal.Pool) string {
	workers := fmt.Sprintf("%d of %d workers busy", p.Busy, p.Workers)
	switch {
	case p.Reason != "":
		workers = "FAILING: " + p.Reason
	case p.Down:
		workers = "NO WORKING WORKER"
	case p.Concurrency > 1:
		workers += fmt.Sprintf(", jobs running: %d of %d", p.Running, p.Workers*p.Concurrency)
	}
	return fmt.Sprintf("%s, jobs waiting: %d, failed workers: %d", workers, p.Waiting, p.Failed)
}

// countNodes describes how many nodes are up, and how many of these are draining.
func (s *snapshot) countNodes() string {
	up, draining := 0, 0
	for _, n := range s.nodes.Nodes {
		if n.State == discovery.StateUp {
			up++
			if n.Draining {
				draining++
			}
		}
	}
	text := fmt.Sprintf("%d of %d nodes up", up, len(s.nodes.Nodes))
	if draining > 0 {
		text += fmt.Sprintf(" (%d draining)", draining)
	}
	return text
}

// describeContext returns the line for one context.
func describeContext(c httpapi.Running, now time.Time) string {
	text := fmt.Sprintf("%s %s  for %s  %v", squeeze(c.Endpoint), journal.Short(c.Job), shownText(c.Opener.String()), max(0, now.Sub(c.Since)).Round(100*time.Millisecond))
	if !c.Canceller.IsZero() {
		text += fmt.Sprintf("  canceled by %s: %s", shownText(c.Canceller.String()), shownText(c.Reason))
	}
	return text
}
