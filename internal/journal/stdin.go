package journal

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/tandem-actors/tandem/internal/base/must"
)

// A program takes its standard input also as the member stdin of an argument. Secrets belong there, so no
// record keeps it. Whoever makes, receives or reads a record hides it.

// HiddenStdin is what records have in place of the member stdin, so that readers can tell that there was one.
const HiddenStdin = `"stdin":"(not kept)"`

// HideStdin replaces the member stdin in the arguments and the summary of r, and notes in its options that the run had
// input. It does not modify the slices that r has.
func (r *RunRecord) HideStdin() {
	r.Run.HideStdin()
	var hadStdin bool
	if r.Args, hadStdin = withoutStdin(r.Args); !hadStdin {
		return
	}
	var options map[string]json.RawMessage
	if json.Unmarshal(r.Options, &options) == nil && options != nil {
		delete(options, "no_input")
		options["had_input"] = json.RawMessage("true")
		r.Options = must.Get(json.Marshal(options))
	}
}

// HideStdin replaces the member stdin in the summary of r with [HiddenStdin].
func (r *Run) HideStdin() {
	if strings.HasPrefix(strings.TrimSpace(r.Summary), "{") && mayNameStdin([]byte(r.Summary)) {
		if summary, hadStdin := withoutStdin([]byte(r.Summary)); hadStdin {
			r.Summary = string(summary)
		}
	}
}

// mayNameStdin reports whether a name in the JSON text could match stdin. Unicode has a third form of its first letter.
func mayNameStdin(text []byte) bool {
	const rest = "tdin"
	for i := 0; i+len(rest) <= len(text); i++ {
		if text[i]|0x20 == rest[0] && bytes.EqualFold(text[i:i+len(rest)], []byte(rest)) {
			return true
		}
	}
	return bytes.Contains(text, []byte(`\u`))
}

// stdinName matches each way to write the name stdin in JSON.
var stdinName = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?i)"(s|\\u00[57]3|\\u017f)(t|\\u00[57]4)(d|\\u00[46]4)(i|\\u00[46]9)(n|\\u00[46]e)"`)
})

// isMalformed reports whether text is neither JSON nor the start of JSON, as a summary is.
func isMalformed(text []byte) bool {
	if json.Valid(text) {
		return false
	}
	d := json.NewDecoder(bytes.NewReader(bytes.TrimSuffix(text, []byte("…"))))
	return !errors.Is(d.Decode(new(json.RawMessage)), io.ErrUnexpectedEOF)
}

// withoutStdin returns the JSON object in text with [HiddenStdin] for its member stdin, unless that is empty. The end of
// text may be missing. A malformed object has no clear members, so it loses all that follows the first "stdin". Any
// other text is returned as it is.
func withoutStdin(text []byte) (_ []byte, hadStdin bool) {
	if !bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) || !mayNameStdin(text) {
		return text, false
	}
	if isMalformed(text) {
		if at := stdinName().FindIndex(text); at != nil {
			return slices.Concat(text[:at[0]], []byte(HiddenStdin+"}")), true
		}
	}
	d := json.NewDecoder(bytes.NewReader(text))
	_, err := d.Token()
	var members [][]byte
	end := "}"
	for err == nil && d.More() {
		start := d.InputOffset()
		var name json.Token
		var value json.RawMessage
		if name, err = d.Token(); err == nil {
			err = d.Decode(&value)
		}
		// Pools ignore the case of the name, as package json does.
		switch name, _ := name.(string); {
		case strings.EqualFold(name, "stdin") && string(value) != `""` && string(value) != "null":
			members, hadStdin = append(members, []byte(HiddenStdin)), true
		case err != nil:
			members, end = append(members, bytes.TrimLeft(text[start:], ", \t\r\n")), ""
		default:
			members = append(members, bytes.TrimLeft(text[start:d.InputOffset()], ", \t\r\n"))
		}
	}
	if !hadStdin {
		return text, false
	}
	return slices.Concat([]byte("{"), bytes.Join(members, []byte(",")), []byte(end)), true
}
