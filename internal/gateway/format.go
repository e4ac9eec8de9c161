package gateway

import (
	"context"
	"errors"
	"mime"
	"net/http"
	"sync"

	"github.com/danielgtaylor/huma/v2"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/codec/tagged"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/stored"
	"github.com/tandem-actors/tandem/internal/stored/formats"
)

// This file records the format of an argument, and gives each reader a format that it knows. See package tagged.

// RawHeaders gives all headers of a request to its handler.
type RawHeaders struct{ header http.Header }

// Resolve implements [huma.Resolver].
func (r *RawHeaders) Resolve(ctx huma.Context) []error {
	r.header = make(http.Header)
	ctx.EachHeader(r.header.Add)
	return nil
}

// formatOf returns the format of the argument of a request with the headers h. One that is not known is plain, because
// other programs may use that parameter, too.
func formatOf(h http.Header) string {
	_, parameters, _ := mime.ParseMediaType(h.Get("Content-Type")) // An invalid type declares nothing.
	if format := parameters["format"]; format == tagged.FormatTags || tagged.IsFromGo(format) {
		return format
	}
	return tagged.FormatPlain
}

// readsTags reports whether the client of a request wants the answers of runs as they are stored.
func readsTags(h http.Header) bool {
	return h.Get(api.HeaderReads) == tagged.FormatTags
}

// answers converts the result and the messages of one run for one reader.
type answers struct {
	run       journal.Run
	wantsTags bool
	format    func() (string, error) // It may ask a registrar.
}

// newAnswers returns the answers of run for the reader of ctx.
func newAnswers(ctx context.Context, n *cluster.Node, run journal.Run, wantsTags bool) *answers {
	format := sync.OnceValues(func() (string, error) { return runs.Client{Node: n}.FormatOf(ctx, run) })
	return &answers{run: run, wantsTags: wantsTags, format: format}
}

// answersFor returns the answers of run for the client of a request with the headers h.
func answersFor(ctx context.Context, h http.Header, n *cluster.Node, run journal.Run) *answers {
	return newAnswers(ctx, n, run, readsTags(h))
}

// formatOf returns the format of one answer. It may be empty if all formats have the same meaning for it.
func (a *answers) formatOf(text []byte) (string, error) {
	if !tagged.DependsOnFormat(text) {
		return a.run.Format, nil
	}
	format, err := a.format()
	if err != nil || format != "" {
		return format, err
	}
	return formats.OfAnswer(text), nil
}

// convert returns one answer as the reader wants it. If it has no such form, the error is a problem.
func (a *answers) convert(text []byte) ([]byte, error) {
	text = stored.Reveal(text)
	if a.wantsTags {
		return text, nil
	}
	format, err := a.formatOf(text)
	if err != nil {
		return nil, err
	}
	if format != tagged.FormatTags {
		return text, nil
	}
	plain, err := tagged.Plain(text)
	if err != nil {
		const detail = "%s/%s has answered a Python caller in run %v with a value that has no plain JSON: %v"
		return nil, web.Problemf(http.StatusNotAcceptable, api.CodeNoPlain, detail, a.run.Actor.Name, a.run.Endpoint, a.run.ID, err).
			WithHint("read it through the function in Python, or let the function return what JSON has")
	}
	return plain, nil
}

// convertResult returns state with its result as the client of a request with the headers h reads it. A result without
// plain JSON must not hide the state of its run. It counts as gone, so that no client takes it for null.
func convertResult(ctx context.Context, h http.Header, n *cluster.Node, state RunState) (_ RunState, err error) {
	state.Result, err = answersFor(ctx, h, n, state.Run).convert(state.Result)
	if p, ok := errors.AsType[*web.Problem](err); ok && p.Code == api.CodeNoPlain {
		state.ResultGone, state.NoPlain = true, p.Detail+"; "+p.Hint
		return state, nil
	}
	return state, err
}
