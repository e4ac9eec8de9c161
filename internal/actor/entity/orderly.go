package entity

import "errors"

// IsOrderly reports whether cause says that an entity of this node has ended without a failure or a request from
// outside: it was idle, moves, or has ended after its turn.
func IsOrderly(cause error) bool {
	return errors.Is(cause, errIdle) || errors.Is(cause, errMoves) || errors.Is(cause, errDone)
}
