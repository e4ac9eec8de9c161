package fault

import "slices"

// blaming is the error of worker.BadRequest.
type blaming interface {
	error
	BlamesCaller()
}

// blameLabel marks such an error on the wire. Its Type may be that of the error that it wraps.
const blameLabel = "tandem.bad_request"

// IsBadRequest reports whether the source of e is a Go actor that has returned worker.BadRequest.
func IsBadRequest(e *RemoteError) bool {
	return slices.ContainsFunc(e.marks, func(m mark) bool { return m.Label == blameLabel })
}
