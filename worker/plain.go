package worker

import (
	"bytes"
	"strconv"

	"github.com/tandem-actors/tandem/internal/jsonscan"
)

// decodePlain is a shortcut around package json for the frames that come with every job: messages, results and
// credit, in compact JSON. It reports false for all other input, and h may then be filled in part.
func decodePlain(body []byte, h *header) bool {
	rest, ok := bytes.CutPrefix(body, []byte(`{"`))
	for ok {
		var name []byte
		name, rest, _ = bytes.Cut(rest, []byte(`":`))
		n := jsonscan.Len(rest)
		if n == 0 || !h.setPlain(name, rest[:n:n]) {
			return false
		}
		if string(rest[n:]) == "}" {
			return true
		}
		rest, ok = bytes.CutPrefix(rest[n:], []byte(`,"`))
	}
	return false
}

// setPlain sets the member of that name to the JSON value text. It reports false if it does not know one of them.
func (h *header) setPlain(name, text []byte) (ok bool) {
	var err error
	switch string(name) {
	case "frame":
		for _, kind := range [...]Kind{KindMessage, KindResult, KindCredit} {
			if text[0] == '"' && string(text[1:len(text)-1]) == string(kind) {
				h.Kind = kind
				return true
			}
		}
		return false
	case "id":
		h.ID, err = strconv.ParseUint(string(text), 10, 64)
	case "value":
		h.Value = text
	case "bytes":
		h.Size = new(int)
		*h.Size, err = strconv.Atoi(string(text))
	case "credit":
		h.Credit, err = strconv.Atoi(string(text))
	case "clean":
		h.Clean = string(text) == "true"
		return h.Clean || string(text) == "false"
	default:
		return false
	}
	return err == nil
}
