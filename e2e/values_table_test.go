//go:build unix

package e2e_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// valuesFile is the table of values. It explains its own format.
const valuesFile = "../clients/testdata/crossings.txt"

// A valueRow is one value of the table, in each language.
type valueRow struct {
	id, name   string
	isWhole    bool
	native     map[string]nativeValue // By language.
	untyped    string
	exceptions []valueException
}

// A nativeValue is source code. Without a Source, the language only receives.
type nativeValue struct {
	Type   string `json:"type"`
	Source string `json:"source"`
}

// A valueException says what arrives on the trips that meet all its conditions.
type valueException struct {
	conditions []string
	arrival    string
}

func readValueRows(t *testing.T) (rows []*valueRow) {
	t.Helper()
	text, err := os.ReadFile(valuesFile)
	succeed(t, err)
	for line := range strings.SplitSeq(string(text), "\n") {
		if line == "" || line[0] == '#' {
			continue
		}
		if name, ok := strings.CutPrefix(line, "== "); ok {
			rows = append(rows, &valueRow{id: strconv.Itoa(len(rows)), name: name, native: map[string]nativeValue{}})
		} else if len(rows) == 0 || !rows[len(rows)-1].set(line) {
			t.Fatalf("%s: %q is no field of a value", valuesFile, line)
		}
	}
	return rows
}

// set reports whether line is a field.
func (r *valueRow) set(line string) bool {
	key, text, _ := strings.Cut(line, ": ")
	switch words := strings.Fields(key); {
	case key == "go", key == "python":
		kind, source, _ := strings.Cut(text, " = ")
		r.native[key] = nativeValue{kind, source}
	case key == "typescript":
		r.native[key] = nativeValue{Source: text}
	case key == "untyped":
		r.untyped = text
	case line == "argument: whole":
		r.isWhole = true
	case len(words) > 1 && words[0] == "if":
		r.exceptions = append(r.exceptions, valueException{words[1:], text})
	default:
		return false
	}
	return true
}

// rowsForScripts returns the file rows.json.
func rowsForScripts(t *testing.T, rows []*valueRow) string {
	t.Helper()
	all := map[string]any{}
	for _, r := range rows {
		all[r.id] = map[string]any{"whole": r.isWhole, "python": r.native["python"], "typescript": r.native["typescript"]}
	}
	text, err := json.Marshal(all)
	succeed(t, err)
	return string(text)
}

// rowsForGo returns the file rows.go.
func rowsForGo(rows []*valueRow) string {
	var code strings.Builder
	code.WriteString("package main\nimport (\"encoding/json\"; \"math\"; \"math/big\"; \"net/netip\"; \"time\")\nfunc init() {\n")
	for _, r := range rows {
		own, add := r.native["go"], "addField"
		if r.isWhole {
			add = "addWhole"
		}
		fmt.Fprintf(&code, "%s[%s](%q, %s, map[string]%[2]s{\n", add, own.Type, r.id, cmp.Or(own.Source, "*new("+own.Type+")"))
		seen := map[string]bool{}
		for _, trip := range r.trips() {
			if source, refusal := trip.wanted(); languageOf(trip.to()) == "go" && refusal == nil && !seen[source] {
				seen[source] = true
				fmt.Fprintf(&code, "%q: %[1]s,\n", source)
			}
		}
		code.WriteString("})\n")
	}
	return code.String() + "}\n"
}

// The names of senders and actors begin with their language.
var (
	valueSenders = []string{"go-node", "go-client", "python-function", "python-client", "typescript-client"}
	valueActors  = []string{"go-actor", "go-worker", "python-app", "typescript-worker"}
)

func languageOf(party string) string { return party[:strings.Index(party, "-")] }

// A trip is one way of a value from one program to another.
type trip struct {
	row           *valueRow
	way           string // call, queue, schedule or step.
	part          string // argument or result.
	sender, actor string // The sender starts work at the actor.
	reader        string // The actor of the step, which reads the result of that work.
}

func (r *valueRow) trips() (all []trip) {
	for _, sender := range valueSenders {
		for _, actor := range valueActors {
			if sender == "python-function" && actor != "python-app" {
				continue
			}
			ways := []string{"call", "queue"}
			if sender != "go-client" && actor != "go-worker" { // One sender and one actor of Go do for the costliest way.
				ways = append(ways, "schedule")
			}
			for _, way := range ways {
				all = append(all, trip{r, way, "argument", sender, actor, ""}, trip{r, way, "result", sender, actor, ""})
			}
			// Only Python writes a result in a form that depends on who has queued the run.
			if sender != "go-client" && languageOf(sender) == languageOf(actor) || sender == "go-client" && actor == "python-app" {
				for _, reader := range valueActors {
					all = append(all, trip{r, "step", "result", sender, actor, reader})
				}
			}
		}
	}
	return slices.DeleteFunc(all, func(t trip) bool { return r.native[languageOf(t.from())].Source == "" })
}

func (t trip) from() string {
	if t.part == "argument" {
		return t.sender
	}
	return t.actor
}

func (t trip) to() string {
	if t.part == "argument" {
		return t.actor
	}
	return cmp.Or(t.reader, t.sender)
}

// isUntyped reports whether Python gets the value without an annotation.
func (t trip) isUntyped() bool {
	return t.to() == "python-client" || t.reader == "python-app" && t.actor != "python-app"
}

// words returns the conditions that the trip meets.
func (t trip) words() []string {
	words := []string{t.way, t.part, "by-" + t.sender, "from-" + t.from(), "to-" + t.to(), "from-" + languageOf(t.from()), "to-" + languageOf(t.to())}
	if t.isUntyped() {
		words = append(words, "untyped")
	}
	isDirect := t.way == "call" && t.sender == "go-node" && t.actor == "go-actor"
	if isDirect || t.sender == "python-function" && languageOf(t.to()) == "python" {
		words = append(words, "native")
	}
	return words
}

func (e valueException) appliesTo(t trip) bool {
	words := t.words()
	return !slices.ContainsFunc(e.conditions, func(condition string) bool {
		choices, isNegated := strings.CutPrefix(condition, "!")
		return isNegated == slices.ContainsFunc(strings.Split(choices, "|"), func(word string) bool { return slices.Contains(words, word) })
	})
}

// wanted returns the source of the value that must arrive, in the receiver's language, or else what the error must say.
func (t trip) wanted() (source string, refusal *regexp.Regexp) {
	source = t.row.native[languageOf(t.to())].Source
	if t.isUntyped() {
		source = cmp.Or(t.row.untyped, source)
	}
	for _, e := range t.row.exceptions {
		if e.appliesTo(t) {
			source = e.arrival
		}
	}
	if pattern, ok := strings.CutPrefix(source, "refused "); ok {
		return "", regexp.MustCompile("(?s)" + pattern)
	}
	return source, nil
}

func (t trip) String() string {
	return fmt.Sprintf("%s of a %s by %s, %s > %s", t.part, t.way, t.sender, t.from(), t.to())
}
