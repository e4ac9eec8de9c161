package failures

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"

	"github.com/tandem-actors/tandem/internal/base/lazy"
	"github.com/tandem-actors/tandem/internal/journal"
)

// A key is what failures have in common that differ only in numbers and paths. A group has the failures of one key, or
// of all keys that differ only in certain names.
type key struct {
	name                          Name
	machine, state, kind, pattern string
	codes                         string // See codesIn.
}

// ordinal matches a number that generalize takes for a code, as in "error 3 of 7".
var ordinal = lazy.Regexp(`(?i)\b(error:?) \d+ of <n>`)

// hiddenMessage takes the place of an error that the reader may not see.
const hiddenMessage = "only its owner and admins see why"

// keyOf is the function keyOf for what r may see of run. Otherwise the ids and sizes of groups would tell errors apart.
func (r Reader) keyOf(run *journal.Run, c Cause) (k key, message string) {
	if r.reads(run.By) {
		return keyOf(run, c)
	}
	seen := *run
	seen.Reason = hiddenMessage
	if run.State == journal.RunFailed && run.Exit != nil {
		seen.Reason = fmt.Sprint("exit status ", *run.Exit)
	}
	return keyOf(&seen, Cause{})
}

// keyOf returns the key of an unsuccessful run, and its exact message. The cause in the key consists of the state, the
// canceller or error type, and the message with numbers and paths masked.
func keyOf(run *journal.Run, c Cause) (k key, message string) {
	message = messageOf(run)
	k = key{name: NameOf(run.Actor.Name, run.Endpoint), machine: run.Actor.Node.Name, state: run.State, kind: c.Type, pattern: generalize(message)}
	switch {
	case isUnwanted(run):
		k.kind = "canceled by " + run.Canceller.Name
	case run.State == journal.RunCanceled:
		k.kind = "interrupted by a drain, and not started again"
	case c.Line != "":
		// A program has no error type, so its message, such as the exit status, takes that place.
		k.kind, k.pattern = message, generalize(c.pattern)
		message = c.Line
	}
	k.codes = codesIn(message)
	if strings.Contains(k.pattern, " of <n>") {
		k.pattern = ordinal().ReplaceAllString(k.pattern, "$1 <n> of <n>")
	}
	return k, message
}

// hashLength is the length of the id of a key.
const hashLength = 12

// hash returns the id of the group that has only k, if more is empty.
func (k key) hash(more ...string) string {
	parts := append([]string{k.name.Pool, k.name.Function, k.machine, k.state, k.kind, k.pattern}, more...)
	if k.codes != "" {
		parts = append(parts, k.codes)
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", parts))
	return hex.EncodeToString(sum[:hashLength/2])
}

// id returns the id of the group of all keys that differ from k only in those slots of its shape s. It ends with the set
// of these. So the id alone decides which failures it selects, whichever others there are by then.
func (k key) id(s shape, names slotSet) string {
	if names == 0 {
		return k.hash()
	}
	k.pattern = s.frame()
	return k.hash(s.words(names)) + strconv.FormatUint(uint64(names), 16)
}

// isIn reports whether the failures of k are in the group with that id. All are in "".
func (k key) isIn(id string) bool {
	if len(id) > hashLength {
		names, err := strconv.ParseUint(id[hashLength:], 16, maxSlots)
		return err == nil && k.id(shapeOf(k.pattern), slotSet(names)) == id
	}
	return id == "" || k.hash() == id
}
