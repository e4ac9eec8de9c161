package gateway

import (
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// isBinary reports whether a body of that type is sent to the endpoint as it is.
func isBinary(kind string) bool { return kind == web.Bytes || kind == web.CBOR }

// wantsBytes reports whether the client prefers a result as bytes to one as JSON. If Accept does not decide that,
// the result has the type of the request.
func (in *runInput) wantsBytes() bool {
	bytes, json := web.Quality(in.Accept, web.Bytes), web.Quality(in.Accept, web.JSON)
	return bytes > json || bytes == json && in.Type == web.Bytes
}

// result returns the answer for the result of work whose client gets frames or raw output.
func (r *reply) result(in *runInput, end *job.End) (*answer, error) {
	if r.kind == web.Frames || r.isRaw && in.wantsBytes() {
		if data, ok := end.Result.SentBytes(); ok {
			return &answer{body: data, kind: web.Bytes}, nil
		}
	}
	text, err := end.JSON()
	if r.isRaw && in.wantsBytes() && string(text.OrNull()) == string(value.Null) {
		return &answer{kind: web.Bytes}, err
	}
	return &answer{body: text.OrNull()}, err
}

// bytesAnswer returns the result as bytes if the client wants that and the endpoint has sent bytes.
// Otherwise it returns JSON, even if the client does not accept that, because the work is done.
func (r *reply) bytesAnswer(in *runInput, end *job.End) (*answer, error) {
	wantsBytes := in.wantsBytes()
	if data, ok := end.Result.SentBytes(); ok && wantsBytes {
		return &answer{body: data, kind: web.Bytes}, nil
	}
	isNothing := end.Result.IsNothing()
	text, err := end.JSON()
	isNothing = isNothing || string(text) == value.Null
	if isNothing && wantsBytes && in.Type == web.Bytes {
		return &answer{body: []byte{}, kind: web.Bytes}, err
	}
	return &answer{body: text}, err
}
