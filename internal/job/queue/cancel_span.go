package queue

import (
	"encoding/hex"
	"errors"
	"strings"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/telemetry"
)

// spanMark precedes the span of a stored cancel in the name of its node. Only the UUID of that node has a meaning, and
// registrars of the previous release keep the name, whereas they would drop a new field.
const spanMark = " span="

// SetSpan makes span the parent of all spans that c causes, however late it arrives. c.Node must be final.
func SetSpan(c *Cancel, span telemetry.Carrier) {
	c.Node.Name, _, _ = strings.Cut(c.Node.Name, spanMark)
	if !span.IsZero() {
		c.Node.Name += spanMark + hex.EncodeToString(span[:])
	}
}

// SpanOf returns the span from [SetSpan], or zero.
func SpanOf(c *Cancel) (span telemetry.Carrier) {
	_, text, _ := strings.Cut(c.Node.Name, spanMark)
	if data, err := hex.DecodeString(text); err == nil && len(data) == len(span) {
		copy(span[:], data)
	}
	return span
}

// CauseOf returns c as the error that canceled work gets.
func CauseOf(c *Cancel) *fault.Canceled {
	why := &fault.Canceled{Canceller: c.By, Wave: c.Wave, Span: SpanOf(c), Kill: c.Kill}
	if c.Reason != "" {
		why.Cause = errors.New(c.Reason)
	}
	return why
}
