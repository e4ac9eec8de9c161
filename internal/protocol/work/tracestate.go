package work

import "strings"

// The frame that opens a context has no field for the tracestate of W3C Trace Context. So that travels as the first member
// of the baggage. No valid member begins like it.

const (
	// beforeEntry begins each entry of a tracestate, in place of the comma that would end the member.
	beforeEntry = "\x03"
	// Limit (calls): `tracestate` of a trace: {bytes}. The last entries are left out.
	maxTracestate = 2 << 10
)

// PrependTracestate returns baggage with state, which may be empty.
func PrependTracestate(state, baggage string) string {
	if len(state) > maxTracestate {
		state = state[:max(0, strings.LastIndexByte(state[:maxTracestate+1], ','))]
	}
	if state == "" {
		return baggage
	}
	return beforeEntry + strings.ReplaceAll(state, ",", beforeEntry) + "," + baggage
}

// CutTracestate undoes [PrependTracestate].
func CutTracestate(text string) (state, baggage string) {
	text, ok := strings.CutPrefix(text, beforeEntry)
	if !ok {
		return "", text
	}
	state, baggage, _ = strings.Cut(text, ",")
	return strings.ReplaceAll(state, beforeEntry, ","), baggage
}
