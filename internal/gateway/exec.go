package gateway

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"reflect"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// An execInput says which program to run. Its query parameters are for requests without a [api.Program] as their body.
type execInput struct {
	Name     string   `path:"name" doc:"Name of a pool of programs."`
	Endpoint string   `query:"endpoint" doc:"Name of the pool's endpoint. By default run, or else the name of the pool."`
	Args     []string `query:"arg,explode" doc:"An argument of the program. It may be repeated."`
	Env      []string `query:"env,explode" doc:"A variable, as NAME=VALUE. It may be repeated."`
	Dir      string   `query:"dir" doc:"The working directory."`
	Merge    bool     `query:"merge" doc:"Standard error comes as standard output."`
	Options
}

// registerExec declares the operation that runs a program.
func (g *Gateway) registerExec(routes huma.API) {
	exec := startOperation(routes, "exec", "/v1/exec/{name}", "Run the program of a pool", web.Bytes)
	exec.Description = "The body says how to run the program. With input=body or the type application/octet-stream, the body is its standard input instead, and the query has its arguments. " +
		"The answer is a stream of frames, whose last one has the exit status. With Accept: application/octet-stream, it is the program's standard output. " +
		"When the client disconnects, the program is canceled, unless it is a run."
	exec.RequestBody = &huma.RequestBody{Content: map[string]*huma.MediaType{web.JSON: {}, web.Bytes: {}}}
	huma.Register(routes, exec, func(_ context.Context, in *execInput) (*huma.StreamResponse, error) {
		return rawResponse(func(w http.ResponseWriter, r *http.Request) error {
			return g.serveJob(w, r, &runInput{Name: in.Name, Endpoint: in.Endpoint, Options: in.Options, program: &api.Program{Dir: in.Dir, Merge: in.Merge}})
		})
	})
	// huma would read the body itself if it knew the schema before.
	exec.RequestBody.Content[web.JSON] = schemaOf(routes, reflect.TypeFor[api.Program]())
}

// costArgument is how many bytes of memory an argument of a program takes besides its text.
const costArgument = 64

// readProgram completes in.program from the query and from b, which holds the argument of the request.
func (b *body) readProgram(in *runInput, query url.Values) error {
	p := in.program
	p.Args, p.Input = query["arg"], in.Input != "" // huma would drop empty arguments.
	for _, variable := range query["env"] {
		name, text, ok := strings.Cut(variable, "=")
		if !ok {
			return programError("env=%.40q is not NAME=VALUE", variable)
		}
		if p.Env == nil {
			p.Env = make(map[string]string)
		}
		p.Env[name] = text
	}
	if string(b.Data) == string(value.Null) {
		return nil
	}
	if len(p.Args)+len(p.Env) > 0 {
		return programError("both the query and the body have arguments")
	}
	if err := b.Reserve(costJSON*int64(len(b.Data)) + costArgument*value.CountValues(b.Data)); err != nil {
		return err
	}
	d := json.NewDecoder(bytes.NewReader(b.Data))
	d.DisallowUnknownFields()
	const both = "the request has both %s and %[1]s_base64"
	switch err := d.Decode(p); {
	case err != nil:
		return programError("the body does not describe a program: %.200v", err)
	case len(p.Args) > 0 && len(p.ArgsBase64) > 0:
		return programError(both, "args")
	case len(p.Env) > 0 && len(p.EnvBase64) > 0:
		return programError(both, "env")
	case p.Dir != "" && len(p.DirBase64) > 0:
		return programError(both, "dir")
	case len(p.Fetch) > 0 && len(p.FetchBase64) > 0:
		return programError(both, "fetch")
	case in.mode.Unattended > 0 && len(p.Fetch)+len(p.FetchBase64) > 0:
		return programError("a run cannot fetch files, because nobody may be there to take them")
	}
	return nil
}

// programHint says how to run a program.
const programHint = `send an object like {"args": ["-v"]}; or send standard input as the body, to ?input=body&arg=-v`

// programError returns the problem for a request that does not say how to run a program.
func programError(format string, args ...any) error {
	return web.Problemf(http.StatusUnprocessableEntity, "argument", format, args...).WithHint(programHint)
}

// maxLastErrors is how many bytes of standard error a problem quotes.
const maxLastErrors = 2 << 10

// A programOutput writes the output of a program in the form that its client has asked for.
type programOutput struct {
	to             *reply
	stdout, stderr job.RuneBuffer // for frames with text
	lastErrors     []byte         // the end of standard error, for raw output
}

// write writes one message of the program.
func (o *programOutput) write(m job.Message) error {
	switch {
	case o.to.isRaw:
		o.lastErrors = append(o.lastErrors, m.Stderr...)
		o.lastErrors = o.lastErrors[max(0, len(o.lastErrors)-maxLastErrors):]
		return o.to.writeRaw(m.Stdout)
	case o.to.kind != web.Frames:
		m.Stdout, m.Stderr = o.stdout.Next(m.Stdout), o.stderr.Next(m.Stderr)
	}
	return cmp.Or(o.frame(frameStdout, m.Stdout), o.frame(frameStderr, m.Stderr), o.frame(frameFiles, m.Files))
}

// answer returns the answer for the program of in, which has ended by itself.
func (o *programOutput) answer(in *runInput, exit job.Exit) *answer {
	link := ""
	if exit.Status != 0 {
		link = web.Links(o.to.j.Context()).Explain(o.to.j.ID)
	}
	switch {
	case !o.to.isRaw:
		return &answer{exit: (*Exit)(&exit), link: link}
	case exit.Status == 0:
		return &answer{kind: web.Bytes}
	}
	// Raw output cannot carry the status, and must not look like success.
	p := web.Problemf(http.StatusInternalServerError, codeFailed, "%s: exit status %d", in.Name, exit.Status)
	p.Link = link
	if text := strings.TrimSpace(strings.ToValidUTF8(string(o.lastErrors), "\uFFFD")); text != "" {
		p.Detail += ": " + text
	}
	return &answer{problem: p}
}

// finish writes characters that the program has left incomplete.
func (o *programOutput) finish() error {
	return cmp.Or(o.frame(frameStdout, o.stdout), o.frame(frameStderr, o.stderr))
}

// frame writes a frame of that type, unless data is empty.
func (o *programOutput) frame(kind string, data []byte) error {
	if len(data) == 0 {
		return nil
	}
	return o.to.write(o.to.outputFrame(kind, data))
}
