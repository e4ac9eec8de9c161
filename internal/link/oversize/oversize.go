// Package oversize has what protocols need to know about messages that exceed the broker's max_payload.
//
// The buses of package transport carry such requests and answers in pieces. So a protocol need not fit them to the broker.
// It must still fit what it publishes otherwise.
package oversize

import (
	"errors"
	"strings"

	"github.com/tandem-actors/tandem/fault"
)

// These are the sizes of messages that travel in pieces. MaxRequest and MaxAnswer bound the memory that one of them
// takes.
const (
	// Limit (cluster): Request between nodes and servers, and its answer: {bytes} and {MaxAnswer bytes}, with any
	// `max_payload` of NATS. The request fails at once, and the error has the size.
	MaxRequest = 8 << 20
	MaxAnswer  = 64 << 20

	// Page is the size to which a protocol fits a list, so that the result does not depend on the broker. It is the
	// default of max_payload.
	Page = 1 << 20
)

// A reply subject has one of these marks if its requester fetches an answer in pieces.
const (
	// Mark ends the subject. The answer comes whole if the broker allows that.
	Mark = "~large"
	// WholeMark precedes the size of the largest answer that may come whole.
	WholeMark = "~whole"
)

// ErrAnswer says that an answer was too large to be sent. Unlike after a [*fault.TooLarge], the request has arrived.
var ErrAnswer = errors.New("the answer is too large")

// Is reports whether a request has failed for its own size or for that of its answer. Asking again does not help, and no
// server is down.
func Is(err error) bool { return errors.Is(err, ErrAnswer) || IsUnsent(err) }

// IsUnsent reports whether a request has failed for its own size. No handler has then got it.
func IsUnsent(err error) bool {
	_, is := errors.AsType[*fault.TooLarge](err)
	return is
}

// IsTaken reports whether the requester behind reply takes an answer that exceeds max_payload.
func IsTaken(reply string) bool {
	return strings.HasSuffix(reply, Mark) || strings.Contains(reply, WholeMark)
}

// Room returns the size to which a list in the answer on reply must be fitted.
func Room(reply string, maxPayload int) int {
	if IsTaken(reply) {
		return max(Page, maxPayload)
	}
	return maxPayload
}
