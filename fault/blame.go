package fault

import "slices"

// blaming is the error of worker.BadRequest.
type blaming interface {
	error
	BlamesCaller()
}

const (
	// blameLabel marks such an error on the wire. Its Type may be that of the error that it wraps.
	blameLabel = "tandem.bad_request"
	// earlierBlameType is all that shows it in the error of a node of release 0.6.0.
	earlierBlameType = "*worker.badRequest"
)

// IsBadRequest reports whether the source of e is a Go actor that has returned worker.BadRequest.
func IsBadRequest(e *RemoteError) bool {
	return e.Type == earlierBlameType || slices.ContainsFunc(e.marks, func(m mark) bool { return m.Label == blameLabel })
}
