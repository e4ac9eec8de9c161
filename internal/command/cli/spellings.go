package cli

import (
	"slices"
	"strings"
)

// A Spelling pairs an earlier way to write a command of tandem with the present one. Neither includes the word tandem.
type Spelling struct {
	Old, New string
	Operand  string // A flag of Old whose value New takes as its argument. It may be empty.
}

// Spellings lists the commands that have a new name. If several share one, the program registrar shows the first.
var Spellings = []Spelling{
	{Old: "run", New: "start"},
	{Old: "serve", New: "start"},
	{Old: "machines list", New: "machines"},
	{Old: "machines drain", New: "drain"},
	{Old: "registrar serve", New: "registrar start"},
	{Old: "registrar list", New: "actors"},
	{Old: "registrar ls", New: "actors"},
	{Old: "registrar find", New: "actors"},
	{Old: "registrar get", New: "actors"},
	{Old: "registrar wait", New: "actors wait"},
	{Old: "registrar nodes", New: "nodes"},
	{Old: "registrar watch", New: "watch"},
	{Old: "registrar status", New: "status"},
	{Old: "registrar check", New: "check"},
	{Old: "registrar drain --node", New: "drain"},
	{Old: "registrar evict", New: "evict", Operand: "--node"},
	{Old: "registrar declare-dead", New: "evict --dead", Operand: "--node"},
	{Old: "registrar backup", New: "backup"},
	{Old: "registrar restore", New: "restore"},
	{Old: "registrar database", New: "database"},
	{Old: "registrar keys add", New: "keys rotate --step add"},
	{Old: "registrar keys use", New: "keys rotate --step use"},
	{Old: "registrar keys drop", New: "keys rotate --step drop"},
	{Old: "registrar keys", New: "keys"},
	{Old: "registrar version", New: "version"},
}

// nodeCommands lists the commands of tandem that the program node has under the same name.
var nodeCommands = []string{
	"attach", "batch", "cancel", "completion", "config", "exec", "explain", "failures", "help", "local", "logs", "ps", "queue", "retry",
	"runs", "schedule", "top", "wait", "worker",
}

// respell translates a command of tandem for the programs node and registrar. text is what follows the word tandem. The
// result is the program, and the words that replace the first length bytes of text. A command that only tandem has, such
// as server, stays as it is.
func respell(text string) (program, words string, length int) {
	text = strings.ReplaceAll(text, "\n", " ") // Help may break a line within a command.
	if s, ok := registrarSpelling(text); ok {
		words = strings.TrimPrefix(s.Old, "registrar ")
		rest := text[len(s.New):]
		hasArgument := strings.HasPrefix(rest, " ") && !strings.HasPrefix(rest, " -")
		if s.Operand != "" && hasArgument {
			words += " " + s.Operand
		}
		return "registrar", words, len(s.New)
	}
	switch command := firstWord(text); {
	case strings.HasPrefix(text, "registrar "):
		return "registrar", "", len("registrar ")
	case command == "start":
		return "node", "run", len(command)
	case slices.Contains(nodeCommands, command):
		return "node", "", 0
	}
	return tandem, "", 0
}

// registrarSpelling returns the command of registrar whose present name begins text. The longest name wins, so that
// "actors wait" is not taken for "actors".
func registrarSpelling(text string) (best Spelling, ok bool) {
	for _, s := range Spellings {
		rest, isPrefix := strings.CutPrefix(text, s.New)
		fits := isPrefix && firstWord(rest) == ""
		if fits && strings.HasPrefix(s.Old, "registrar ") && len(s.New) > len(best.New) {
			best, ok = s, true
		}
	}
	return best, ok
}

// firstWord returns the lowercase letters and hyphens at the start of text.
func firstWord(text string) string {
	rest := strings.TrimLeft(text, "abcdefghijklmnopqrstuvwxyz-")
	return text[:len(text)-len(rest)]
}
