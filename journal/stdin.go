package journal

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
)

// A program takes its standard input also as the member stdin of an argument. Secrets belong there, so no
// record keeps it. Nodes of earlier releases report it, and histories may have it already, so readers hide it, too.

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
		r.Options = must(json.Marshal(options))
	}
}

// HideStdin replaces the member stdin in the summary of r with [HiddenStdin].
func (r *Run) HideStdin() {
	if strings.HasPrefix(strings.TrimSpace(r.Summary), "{") {
		summary, _ := withoutStdin([]byte(r.Summary))
		r.Summary = string(summary)
	}
}

// mayNameStdin reports whether a name in the JSON text could match stdin. Unicode has a third form of its first letter.
func mayNameStdin(text []byte) bool {
	return bytes.Contains(text, []byte(`\u`)) || bytes.Contains(bytes.ToLower(text), []byte("tdin"))
}

// withoutStdin returns the JSON object in text with [HiddenStdin] for its member stdin, unless that is empty. The end of
// text may be missing. Any other text is returned as it is.
func withoutStdin(text []byte) (_ []byte, hadStdin bool) {
	if !bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) || !mayNameStdin(text) {
		return text, false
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
