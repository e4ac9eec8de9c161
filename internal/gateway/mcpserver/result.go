package mcpserver

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/gateway/mcptool"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// maxWhole is how many bytes a result may have that cannot be shortened: an image, or JSON.
//
// Limit (mcp): Image or JSON that a tool returns: {bytes}. The call fails.
const maxWhole = 16 << 20

// A result collects what the work of a tool produces, and makes the answer from it.
type result struct {
	tool *mcptool.Prepared

	all    output // messages, and both streams of a program, in the order of their arrival
	stdout output // all, without the standard error of a program
	whole  []byte // the standard output of a program, while it may be needed whole
	isCut  bool   // whole was dropped because of its size

	value   value.JSON       // the result of an endpoint
	exit    *job.Exit        // how a program has ended
	source  identity.ActorID // who has run that program
	link    string           // the page of that program's job, or ""
	isBytes bool             // whether the endpoint has sent value as bytes
	refusal value.JSON       // the result with isError that the work has sent before it failed
}

// message adds a message of an endpoint. If it reports progress, message returns that instead.
func (r *result) message(v value.JSON) *report {
	if r.tool.Returns == mcptool.Content {
		var m struct {
			report
			IsError bool
		}
		switch err := json.Unmarshal(v, &m); {
		case err == nil && m.IsError:
			r.refusal = slices.Clone(v)
			return nil
		case err == nil && m.Progress != nil:
			return &m.report
		}
	}
	text := textOf(v)
	r.all.add(text)
	r.stdout.add(text)
	return nil
}

// textOf returns a value as a line for people.
func textOf(v []byte) []byte { return runs.Frame{Kind: runs.Value, Data: v}.Text() }

// print adds what a program has written.
func (r *result) print(o job.Output) {
	r.all.add(o.Stderr)
	if !r.isCut {
		r.whole = append(r.whole, o.Stdout...)
	}
	isImage := imageType(r.whole) != ""
	if !isImage {
		r.all.add(o.Stdout)
		r.stdout.add(o.Stdout)
	}
	switch {
	case len(r.whole) > maxWhole && isImage:
		r.whole, r.isCut = r.whole[:imageHeader], true // The header keeps the rest out of the text.
	case len(r.whole) > maxWhole, len(r.whole) > imageHeader && !isImage && !r.tool.NeedsWhole():
		r.whole, r.isCut = nil, true
	}
}

// imageHeader is how many bytes imageType looks at.
const imageHeader = 30

// imageType returns the media type of data if it begins like an image that models can see, and otherwise "".
func imageType(data []byte) string {
	data = data[:min(len(data), imageHeader)]
	t := http.DetectContentType(data)
	// A text may begin with "GIF89a", too, but it has no zero byte.
	if t == "image/jpeg" || slices.Contains([]string{"image/png", "image/gif", "image/webp"}, t) && bytes.Contains(data, []byte{0}) {
		return t
	}
	return ""
}

// imageIn returns the bytes of the result v if they are an image. Text is base64 only if the tool says that it returns an
// image, as it must for a run, which keeps bytes as text.
func (r *result) imageIn(v value.JSON) []byte {
	if !r.isBytes && r.tool.Returns != mcptool.Image {
		return nil
	}
	var data []byte
	if len(v) == 0 || v[0] != '"' || json.Unmarshal(v, &data) != nil {
		return nil
	}
	if imageType(data) == "" {
		return nil
	}
	return data
}

// answer returns the answer for work that has ended by itself.
func (r *result) answer() *mcp.CallToolResult {
	data := []byte(r.value)
	image := r.imageIn(r.value)
	output := r.stdout.String()
	note := ""
	if e := r.exit; e != nil {
		if e.Signal != "" || !r.tool.IsSuccess(int(e.Status)) {
			return r.failure(r.exitProblem())
		}
		data, note = r.whole, e.Warning()
		if imageType(data) != "" {
			image = data
		}
		if e.Status != 0 { // Such a program often says why on its standard error.
			output, note = r.all.String(), strings.TrimSpace(fmt.Sprintf("Exit status %d, which means success for this tool.\n%s", e.Status, note))
		}
	}
	if image == nil && !r.tool.NeedsWhole() {
		return r.plainAnswer(output, note)
	}
	a, err := r.richAnswer(data, image)
	if err != nil {
		if image == nil {
			r.all.add(textOf(r.value))
		}
		return r.failure(web.Problemf(http.StatusBadGateway, "result", "the work has ended, but %.1000v", err).WithHint("the operator must correct the tool or its settings"))
	}
	if r.exit != nil { // The program's output is the result.
		output = ""
	}
	a.Content = slices.Concat(texts(output), a.Content, texts(note))
	return withContent(a)
}

// plainAnswer returns the answer that has the output and then the result as text.
func (r *result) plainAnswer(output, note string) *mcp.CallToolResult {
	a, text := new(mcp.CallToolResult), bytes.TrimSuffix(textOf(r.value), []byte("\n"))
	switch {
	case len(text) > maxOutput:
		r.stdout.add(text)
		output, text = r.stdout.String(), nil
	// Some clients show only structured content, which would hide the output.
	case len(text) > 0 && r.value[0] == '{' && output == "":
		a.StructuredContent = json.RawMessage(r.value)
	}
	a.Content = texts(output, string(text))
	a.Content = append(withContent(a).Content, texts(note)...)
	return a
}

// richAnswer returns the answer for a result that is an image, or else is the JSON in data.
func (r *result) richAnswer(data, image []byte) (*mcp.CallToolResult, error) {
	a := new(mcp.CallToolResult)
	size := len(data)
	if image != nil {
		size = len(image)
	}
	switch {
	case r.isCut || size > maxWhole:
		return nil, fmt.Errorf("its result has more than %d MiB", maxWhole>>20)
	case image != nil && len(r.tool.Output) == 0:
		a.Content = []mcp.Content{&mcp.ImageContent{Data: image, MIMEType: imageType(image)}}
		return a, nil
	case r.tool.Returns == mcptool.Image:
		return nil, fmt.Errorf("its result is no image in PNG, JPEG, GIF or WebP; it has %d bytes", len(data))
	}
	data = bytes.TrimSpace(bytes.TrimPrefix(bytes.ToValidUTF8(data, []byte("\uFFFD")), []byte("\uFEFF")))
	structured := data
	if r.tool.Returns == mcptool.Content {
		var err error
		if a, structured, err = parseContent(data); err != nil {
			return nil, fmt.Errorf(`its result is not like {"content": [{"type": "text", "text": "…"}]}: %w`, err)
		}
	}
	if err := r.tool.CheckOutput(structured); err != nil && !a.IsError {
		return nil, fmt.Errorf("its result does not fit the schema in output: %w", err)
	}
	if len(structured) > 0 {
		a.StructuredContent = json.RawMessage(structured)
		if len(a.Content) == 0 { // Many clients show only text.
			a.Content = texts(shorten(structured))
		}
	}
	return a, nil
}

// parseContent decodes the result of a tool in the form of MCP. It returns its structured content apart, with all
// digits of its numbers.
func parseContent(data []byte) (_ *mcp.CallToolResult, structured []byte, err error) {
	var raw struct{ Content, StructuredContent json.RawMessage }
	var theirs mcp.CallToolResult
	if err := json.Unmarshal(data, &raw); err != nil {
		return nil, nil, err
	}
	if err := json.Unmarshal(data, &theirs); err != nil {
		return nil, nil, err
	}
	if raw.Content == nil && raw.StructuredContent == nil && string(data) != "{}" {
		return nil, nil, fmt.Errorf("it has no member %q", "content")
	}
	if theirs.StructuredContent != nil {
		structured = raw.StructuredContent
	}
	return &mcp.CallToolResult{Content: theirs.Content, IsError: theirs.IsError}, structured, nil
}

// exitProblem returns the problem of a program that has failed.
func (r *result) exitProblem() *web.Problem {
	e := pool.ExitError{Exit: fmt.Sprintf("exit status %d", r.exit.Status), Leftovers: r.exit.Leftovers}
	if r.exit.Signal != "" {
		e.Exit = "signal: " + r.exit.Signal
	}
	p := web.Problemf(http.StatusInternalServerError, "failed", "%v: %v", r.source, &e)
	p.Source = r.source.String()
	p.ErrorType = e.ErrorType()
	p.Link = r.link
	return p
}

// failure returns the answer for work that has failed with p. Clients show either the first text or the structured
// content, so each has both the problem and the output.
func (r *result) failure(p *web.Problem) *mcp.CallToolResult {
	if a, err := r.richAnswer(r.refusal, nil); r.refusal != nil && err == nil && len(a.Content) > 0 {
		return a
	}
	a := &mcp.CallToolResult{IsError: true}
	text := strings.TrimSpace(p.Detail + "\n" + p.Hint)
	output := r.all.String()
	if strings.TrimSpace(output) != "" {
		text += "\n\n" + output
	}
	a.Content = texts(text)
	if r.tool.Listed.OutputSchema == nil { // Otherwise clients check it against the schema.
		a.StructuredContent = struct {
			*web.Problem
			Output string `json:"output,omitempty"`
		}{p, output}
	}
	return a
}

// withContent returns a, with a text if it has no content. Some clients take an empty answer for a failure.
func withContent(a *mcp.CallToolResult) *mcp.CallToolResult {
	isBlank := func(c mcp.Content) bool {
		text, ok := c.(*mcp.TextContent)
		return ok && strings.TrimSpace(text.Text) == ""
	}
	if a.Content = slices.DeleteFunc(a.Content, isBlank); len(a.Content) > 0 {
		return a
	}
	if a.IsError {
		a.Content = texts("The call failed, without output.")
	} else {
		a.Content = texts("The call succeeded, without output.")
	}
	return a
}

// texts returns the texts that are not empty as content. Invalid UTF-8 is replaced, because a program may print
// anything and shortening may cut a character.
func texts(all ...string) (content []mcp.Content) {
	for _, text := range all {
		if text != "" {
			content = append(content, &mcp.TextContent{Text: strings.ToValidUTF8(text, "\uFFFD")})
		}
	}
	return content
}
