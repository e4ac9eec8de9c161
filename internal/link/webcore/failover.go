package webcore

import "errors"

const (
	// HeaderFailover is true if a client can go elsewhere. A server in trouble then refuses its request.
	HeaderFailover = "X-Tandem-Failover"
	// FailoverLater is the value of a client that all servers have refused. It leaves only once another one works.
	FailoverLater = "later"
	// CodeCannotServe is the code of that refusal. Nothing has begun, so the request can be sent to any server.
	CodeCannotServe = "cannot-serve"
	// MaxRefusals is after how many refusals a request asks no server again whether it can serve. Behind one address, each
	// new connection may lead to another.
	MaxRefusals = 6
)

// IsCannotServe reports whether err is a problem with [CodeCannotServe].
func IsCannotServe(err error) bool {
	p, ok := errors.AsType[*Problem](err)
	return ok && p.Code == CodeCannotServe && p.IsRefusal()
}
