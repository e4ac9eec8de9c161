// Package apidoc holds real HTTP answers against the OpenAPI document of their server.
package apidoc

import (
	"bytes"
	"encoding/json"
	"fmt"
	"mime"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"

	"github.com/google/jsonschema-go/jsonschema"
)

// A Document is an OpenAPI document. It is safe for concurrent use.
type Document struct {
	routes     *http.ServeMux // its patterns are the keys of operations
	operations map[string]operation
	components json.RawMessage
	schemas    sync.Map // the compiled schemas, by their text
}

type operation struct{ Responses map[string]*response }

type response struct {
	Headers map[string]any
	Content map[string]struct{ Schema json.RawMessage }
}

// Load reads the document in a file. It panics if that fails.
func Load(file string) *Document {
	var api struct {
		Paths      map[string]map[string]operation
		Components struct{ Schemas json.RawMessage }
	}
	text, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(bytes.ReplaceAll(text, []byte("#/components/schemas/"), []byte("#/$defs/")), &api)
	}
	if err != nil {
		panic(err)
	}
	d := &Document{routes: http.NewServeMux(), operations: make(map[string]operation), components: api.Components.Schemas}
	for path, methods := range api.Paths {
		for method, op := range methods {
			route := strings.ToUpper(method) + " " + path
			d.operations[route] = op
			d.routes.Handle(route, http.NotFoundHandler())
		}
	}
	return d
}

// firstUnlisted is the lowest status that an operation need not list, if it has a default answer. Such statuses depend
// on the state of a server more than on the request.
const firstUnlisted = 499

// Check returns an error unless the document describes the status of resp, its type, its headers that begin with
// X-Tandem, and body. The body may also be one line of a stream. Requests that match no operation pass.
func (d *Document) Check(resp *http.Response, body []byte) error {
	_, route := d.routes.Handler(resp.Request)
	op, ok := d.operations[route]
	if !ok {
		return nil
	}
	described := op.Responses[strconv.Itoa(resp.StatusCode)]
	if described == nil && resp.StatusCode >= firstUnlisted {
		described = op.Responses["default"]
	}
	if err := d.check(described, resp, body); err != nil {
		return fmt.Errorf("the OpenAPI document does not describe an answer %d of %s: %.600w", resp.StatusCode, route, err)
	}
	return nil
}

func (d *Document) check(described *response, resp *http.Response, body []byte) error {
	if described == nil {
		return fmt.Errorf("the status is missing; the body is %.200s", body)
	}
	for name := range resp.Header {
		if strings.HasPrefix(name, "X-Tandem-") && resp.StatusCode < http.StatusBadRequest && described.Headers[name] == nil {
			return fmt.Errorf("the header %s is missing", name)
		}
	}
	kind, _, _ := mime.ParseMediaType(resp.Header.Get("Content-Type"))
	content, ok := described.Content[kind]
	isUnstructured := kind == "text/plain" || kind == "application/octet-stream"
	switch {
	case !ok && len(body) > 0:
		return fmt.Errorf("the type %q is missing", kind)
	case len(content.Schema) == 0 || len(body) == 0 || isUnstructured:
		return nil
	case strings.HasSuffix(kind, "/json") || strings.HasSuffix(kind, "+json"):
		return d.validate(content.Schema, body)
	}
	for len(body) > 0 { // It is a stream.
		var line []byte
		line, body, _ = bytes.Cut(body, []byte("\n"))
		line, isData := bytes.CutPrefix(line, []byte("data: "))
		if kind == "text/event-stream" && !isData {
			continue
		}
		if err := d.validate(content.Schema, line); err != nil {
			return err
		}
		var raw struct{ Size int }
		if kind == "application/vnd.tandem.frames" && json.Unmarshal(line, &raw) == nil {
			body = body[min(raw.Size, len(body)):]
		}
	}
	return nil
}

// validate returns an error unless text is JSON that fits the schema.
func (d *Document) validate(schema json.RawMessage, text []byte) error {
	compiled, ok := d.schemas.Load(string(schema))
	if !ok {
		var root jsonschema.Schema
		err := json.Unmarshal(fmt.Appendf(nil, `{"allOf": [%s], "$defs": %s}`, schema, d.components), &root)
		if err == nil {
			compiled, err = root.Resolve(nil)
		}
		if err != nil {
			return err
		}
		d.schemas.Store(string(schema), compiled)
	}
	var v any
	if err := json.Unmarshal(text, &v); err != nil {
		return err
	}
	return compiled.(*jsonschema.Resolved).Validate(v)
}
