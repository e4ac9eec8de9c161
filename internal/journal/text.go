package journal

import (
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
)

// maxSteps is how many steps of a path Lines shows, and maxOthers how many other cancels.
const maxSteps, maxOthers = 100, 10

// Lines returns the explanation as text. Names and reasons may contain control characters for
// terminals.
func (x *Explanation) Lines() []string {
	lines := x.lines()
	for i, line := range lines {
		lines[i] = actorname.InText(line)
	}
	return lines
}

// lines returns the explanation as text, with the names of the registry.
func (x *Explanation) lines() []string {
	lines := []string{x.title()}
	if x.Outcome == OutcomeRunning {
		state := "nothing is known to have ended it"
		if x.Of == "run" && x.Reason != "" {
			state = "running: " + x.Reason
		}
		return slices.Concat(lines, []string{state}, x.cancelLines(), x.otherLines())
	}
	lines = append(lines, x.summary())
	switch {
	case x.isPassedOn():
		lines = append(lines, "passed on by "+x.nameOf(x.Canceller))
	case x.causeAddsToReason() && x.Origin.IsZero():
		lines = append(lines, "since "+x.Cause)
	case x.causeAddsToReason():
		lines = append(lines, "begun by "+x.Origin.String()+": "+x.Cause)
	}
	lines = append(lines, x.cancelLines()...)
	if !x.Time.IsZero() {
		lines = append(lines, "", "time    "+x.Time.UTC().Format(timeLayout))
	}
	if x.Job != (identity.UUID{}) && x.Of == "context" && x.ID != x.Job.String() {
		lines = append(lines, "attempt "+x.ID)
	}
	if x.Wave != (identity.UUID{}) {
		lines = append(lines, "cancel  "+x.Wave.String())
	}
	if x.Trace != (TraceID{}) {
		lines = append(lines, strings.TrimRight("trace   "+x.Trace.String()+"  "+x.TraceURL, " "))
	}
	if len(x.Path) > 0 {
		lines = append(append(lines, ""), x.tree()...)
		lines = append(lines, "", "reached "+count(x.Actors, "actor")+" and "+count(x.Contexts, "job"))
	}
	return append(lines, x.otherLines()...)
}

// otherLines returns a line for each of the first of x.Others.
func (x *Explanation) otherLines() (lines []string) {
	others := x.Others[:min(len(x.Others), maxOthers)]
	for _, other := range others {
		lines = append(lines, "see also cancel "+other.String())
	}
	if more := len(x.Others) - len(others); more > 0 {
		lines = append(lines, fmt.Sprintf("… and %d more", more))
	}
	return lines
}

const timeLayout = "2006-01-02 15:04:05.000 MST"

// cancelLines returns a line for each of x.Cancels, after an empty one.
func (x *Explanation) cancelLines() (lines []string) {
	for _, c := range x.Cancels {
		line := c.Time.UTC().Format(timeLayout) + "  "
		if c.Runs > 0 {
			line += count(c.Runs, "run") + " "
		}
		lines = append(lines, strings.TrimSuffix(line+"canceled by "+c.Canceller.String()+": "+c.Reason, ": "))
	}
	if x.MoreCancels {
		lines = append(lines, "… and perhaps more cancels")
	}
	if len(lines) > 0 {
		lines = slices.Insert(lines, 0, "")
	}
	return lines
}

// title says what is explained.
func (x *Explanation) title() string {
	var title string
	switch {
	case x.Of == "actor" && x.Actor.IsZero(): // Events of others mention it, and do not say what it is.
		title = "id " + x.ID
	case x.Of == "actor" && x.Actor.Node.UUID.String() == x.ID:
		title = "node " + x.ID
	case x.Job == identity.UUID{}:
		title = noun(x.Of) + " " + x.ID
	case x.Of == "context":
		title = "job " + x.Job.String()
	default:
		title = "request " + x.Job.String()
	}
	if !x.Actor.IsZero() {
		title += ": "
		if x.Endpoint != "" {
			title += plainEndpoint(x.Endpoint) + " of "
		}
		title += x.nameOf(x.Actor)
	}
	if !x.Opener.IsZero() {
		title += ", opened by " + x.nameOf(x.Opener)
	}
	return title
}

// nameOf returns the name of a. Requests and runs have the names of their owners, and would look like actors with a node.
func (x *Explanation) nameOf(a identity.ActorID) string {
	if x.callers()[a.UUID] {
		return a.Name
	}
	return a.String()
}

// callers returns the ids in x that stand for requests, runs or other callers. No step says what it has reached, so
// they are those that x.Actors leaves over. The dashboard's explanation.js has the same rule.
func (x *Explanation) callers() map[identity.UUID]bool {
	ids := make(map[identity.UUID]bool)
	for _, s := range x.Path {
		if s.Told {
			ids[s.Actor.UUID] = true
		}
	}
	want := len(ids) - x.Actors
	for _, s := range x.Path { // Only actors have jobs and tasks.
		if s.Opener {
			delete(ids, s.By.UUID)
		} else if s.Context != (identity.UUID{}) || s.Tasks > 0 {
			delete(ids, s.Actor.UUID)
		}
	}
	isExact := len(ids) == want // Otherwise a step without a job may be that of an idle actor.
	for _, s := range x.Path {
		if want <= 0 || !isExact && !s.Opener {
			delete(ids, s.Actor.UUID)
		}
	}
	for _, s := range x.Path {
		if s.ByRun {
			ids[s.By.UUID] = true
		}
	}
	if x.Of == "run" {
		ids[x.Opener.UUID] = true
	}
	ids[x.Job] = true
	delete(ids, identity.UUID{})
	return ids
}

// plainEndpoint returns an endpoint without the suffix that marks a program.
func plainEndpoint(name string) string { return strings.TrimSuffix(name, ":exec") }

// label returns whom s reached.
func (s *Step) label(isCaller bool) string {
	switch {
	case !isCaller:
		return s.Actor.String()
	case s.Opener:
		return "caller " + s.Actor.Name
	}
	return "work of " + s.Actor.Name
}

// noun returns the word of people for a kind of id. Lists of work call each context a job.
func noun(of string) string {
	if of == "context" {
		return "job"
	}
	return of
}

// isPassedOn reports whether the canceller only passed on that it was canceled by Origin. Its reason is
// then the text of that cancel.
func (x *Explanation) isPassedOn() bool {
	isBegunByAnother := !x.Origin.IsZero() && !x.Origin.Equal(x.Canceller)
	return isBegunByAnother && x.Outcome != outcomeAsked && strings.HasPrefix(x.Reason, "canceled by ")
}

// causeAddsToReason reports whether x.Cause says anything that x.Reason does not. The reason of a failure, unlike that of a
// cancel, may end with its cause.
func (x *Explanation) causeAddsToReason() bool {
	if x.Cause == "" || x.Cause == x.Reason {
		return false
	}
	return x.Wave != (identity.UUID{}) || !strings.HasSuffix(x.Reason, x.Cause)
}

// summary returns the line that says how the subject ended, who caused that, and why.
func (x *Explanation) summary() string {
	text := words(x.Outcome)
	switch x.Outcome {
	case outcomeAsked:
		return "asked others to end: " + x.Reason
	case outcomeTold:
		text = "told of a cancel"
	}
	who, why := x.Canceller, x.Reason
	if x.isPassedOn() {
		who, why = x.Origin, x.Cause
	}
	if why == "" && x.Waits != nil {
		why = x.Waits.Text
	} else if x.Waits != nil && x.Waits.Cause == WaitNoPool {
		why = x.Waits.Text + "; " + why
	}
	if !who.IsZero() && x.Outcome != RunLost { // The reason of a lost run names its cancel.
		text += " by " + who.String()
	}
	if why != "" {
		text += ": " + why
	}
	return text
}

// words returns an identifier as plain words.
func words(name string) string { return strings.ReplaceAll(name, "_", " ") }

// count returns n and the noun what, in the plural unless n is 1.
func count(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}

// tree returns the path, one line for each step.
func (x *Explanation) tree() (lines []string) {
	shown := min(len(x.Path), maxSteps)
	path, isRelay := withRelays(x.Path[:shown])
	names, below := branches(path)
	width, callers := 0, x.callers()
	for i := range path {
		label := path[i].label(callers[path[i].Actor.UUID])
		if isRelay[i] && path[i+1].ByRun { // Its name says what it is.
			label = path[i].Actor.Name
		}
		names[i] += actorname.InText(label)
		width = max(width, utf8.RuneCountInString(names[i]))
	}
	for i, s := range path {
		if s.Depth == 0 {
			lines = append(lines, s.By.String())
		}
		after, what := "", s.describe()
		if isRelay[i] {
			what = "passed it on"
		}
		if s.Told {
			after = "+" + milliseconds(s.AfterMS)
		}
		pad := strings.Repeat(" ", width-utf8.RuneCountInString(names[i]))
		lines = append(lines, fmt.Sprintf("%s%s  %10s  %s", names[i], pad, after, what))
		for _, r := range s.Process {
			line := below[i] + "process " + words(r.What) + " " + milliseconds(r.MS)
			if r.Left > 0 {
				line += ", " + count(r.Left, "survivor")
			}
			lines = append(lines, line)
		}
	}
	if more := len(x.Path) - shown; more > 0 {
		lines = append(lines, fmt.Sprintf("… and %d more", more))
	}
	return lines
}

// withRelays returns path with a step from the first canceller to each sender that has only passed the cancel on.
// isRelay has the indexes of these steps.
func withRelays(path []Step) (all []Step, isRelay map[int]bool) {
	isRelay = make(map[int]bool)
	var root Step
	for _, s := range path {
		if s.ByRun {
			s.By.Name = "run " + Short(s.By.UUID) + " of " + s.By.Name
		}
		if s.Depth == 0 {
			root = s
		}
		if !s.For.IsZero() {
			isRelay[len(all)] = true
			all = append(all, Step{By: s.For, Actor: s.By})
		}
		if !root.For.IsZero() {
			s.Depth++
		}
		all = append(all, s)
	}
	return all, isRelay
}

// branches draws the edges of the tree. For each step, to is the prefix of the step's own line, and below is
// the prefix of the detail lines under it.
func branches(path []Step) (to, below []string) {
	to, below = make([]string, len(path)), make([]string, len(path))
	// open reports, for each depth, whether another step of that depth follows further down. The loop runs
	// backward to know that.
	var open []bool
	pass := map[bool]string{true: "│  ", false: "   "}
	for i, s := range slices.Backward(path) {
		for len(open) <= s.Depth+1 {
			open = append(open, false)
		}
		for _, more := range open[:s.Depth] {
			to[i] += pass[more]
		}
		below[i] = to[i] + pass[open[s.Depth]]
		if open[s.Depth+1] {
			below[i] += pass[true]
		}
		to[i] += map[bool]string{true: "├─ ", false: "└─ "}[open[s.Depth]]
		open = open[:s.Depth+1]
		open[s.Depth] = s.Depth > 0 // Each root is drawn separately, under the actor that asked.
	}
	return to, below
}

// describe returns the text for what happened to the actor of a step.
func (s *Step) describe() string {
	var parts []string
	over := ""
	if s.Context != (identity.UUID{}) {
		over = plainEndpoint(s.Endpoint) + " " + Short(s.Context)
	}
	switch {
	case !s.Told:
		parts = append(parts, strings.TrimSpace("asked to end "+over))
	case s.Opener:
		parts = append(parts, "told by "+over)
	case over != "":
		parts = append(parts, "canceled in "+over)
	case s.Tasks == 0:
		parts = append(parts, "canceled")
	default:
		parts = append(parts, "canceled, with "+count(s.Tasks, "task"))
	}
	if s.Answer != "" {
		parts = append(parts, words(s.Answer)+" after "+milliseconds(s.AnswerMS))
	}
	if s.GivenUpMS > 0 {
		parts = append(parts, "given up by "+s.By.String()+" +"+milliseconds(s.GivenUpMS))
	}
	if s.Ignored > 0 {
		parts = append(parts, count(s.Ignored, "endpoint")+" ignored it")
	}
	if s.Outcome != "" {
		parts = append(parts, "ended "+strings.TrimPrefix(words(s.Outcome)+" ", "canceled ")+"+"+milliseconds(s.EndedMS))
	}
	if s.Absorbed && s.Depth == 0 { // Further down, the sender has not asked, but passed the cancel on.
		parts = append(parts, "no error for "+s.By.String()+", who asked")
	}
	return strings.Join(parts, "; ")
}

// milliseconds formats ms with three digits.
func milliseconds(ms float64) string {
	switch {
	case ms >= 60_000:
		return time.Duration(ms * float64(time.Millisecond)).Round(time.Second).String()
	case ms >= 1000:
		return fmt.Sprintf("%.2f s", ms/1000)
	case ms >= 100:
		return fmt.Sprintf("%.0f ms", ms)
	case ms >= 10:
		return fmt.Sprintf("%.1f ms", ms)
	}
	return fmt.Sprintf("%.2f ms", ms)
}

// Short returns the last eight digits of an id, which are enough for [Explain]. The start of an id is a
// timestamp and differs little between ids. An id of version 1, 2 or 6 stays whole, because it ends with the address of a
// machine.
func Short(id identity.UUID) string {
	text := id.String()
	if v := id.Version(); v == 1 || v == 2 || v == 6 {
		return text
	}
	return text[len(text)-8:]
}
