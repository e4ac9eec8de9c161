// Package openapi connects the HTTP framework huma to package web. Clients import that package, and must not link huma.
//
// A program may use huma for an API of its own, so this package sets none of huma's variables.
package openapi

import (
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"path"
	"reflect"
	"strconv"
	"strings"
	"sync"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/tandem-actors/tandem/internal/serve/web"
)

// New returns an API on mux that describes itself at /openapi.json. Each document that a handler returns passes
// through filter, which removes what the client may not see. filter may be nil.
func New(mux *http.ServeMux, filter func(ctx context.Context, document any) any, title, version, description string) huma.API {
	config := newConfig(filter, title, version)
	config.Info.Description = description
	config.Components.SecuritySchemes = map[string]*huma.SecurityScheme{"token": {
		Type: "http", Scheme: "bearer", Description: "A token from the file tokens in the keys directory of the server. A server without keys needs none.",
	}}
	config.Security = []map[string][]string{{"token": {}}, {}}
	config.Components.Headers = map[string]*huma.Header{web.HeaderDashboard: {
		Description: "The URL of the dashboard, if one is known that the client can use.", Schema: &huma.Schema{Type: huma.TypeString},
	}}
	config.OnAddOperation = append(config.OnAddOperation, describeLinks, describeProblems)
	// huma would describe the type of its own errors, which no client gets.
	config.Components.Schemas.RegisterTypeAlias(errorType(), reflect.TypeFor[web.Problem]())
	api := humago.New(mux, config)
	serveDocuments(mux, api.OpenAPI())
	return api
}

// Undescribed is like [New] for a client in the same process, which has checked its requests itself. The API has neither a
// description nor schemas, because building them would slow down each short command.
func Undescribed(mux *http.ServeMux, filter func(ctx context.Context, document any) any) huma.API {
	config := newConfig(filter, "", "")
	config.Components.Schemas = noSchemas{config.Components.Schemas}
	config.OnAddOperation = append(config.OnAddOperation, func(_ *huma.OpenAPI, op *huma.Operation) {
		op.SkipValidateParams, op.SkipValidateBody = true, true
	})
	return humago.New(mux, config)
}

// noSchemas describes no struct, and no parameter that is a string. Without a schema, huma skips some twenty searches in
// the long tag of each. Such a parameter cannot have a default.
type noSchemas struct{ huma.Registry }

// Schema implements [huma.Registry].
func (r noSchemas) Schema(t reflect.Type, allowRef bool, hint string) *huma.Schema {
	if t.Kind() == reflect.String && hint == "" {
		return nil
	}
	if t.Kind() == reflect.Struct || t.Kind() == reflect.Pointer && t.Elem().Kind() == reflect.Struct {
		return &huma.Schema{Type: huma.TypeObject}
	}
	return r.Registry.Schema(t, allowRef, hint)
}

// newConfig returns the settings that decide how an API answers.
func newConfig(filter func(ctx context.Context, document any) any, title, version string) huma.Config {
	config := huma.DefaultConfig(title, version)
	// The docs page would load files from other sites, and the default hooks would add a field to response bodies.
	config.DocsPath = ""
	config.SchemasPath = ""
	config.OpenAPIPath = "" // See serveDocuments.
	config.CreateHooks = nil
	config.RejectUnknownQueryParameters = true
	config.Transformers = append(config.Transformers, toProblem)
	if filter != nil {
		config.Transformers = append(config.Transformers, func(ctx huma.Context, _ string, document any) (any, error) {
			return filter(ctx.Context(), document), nil
		})
	}
	return config
}

// serveDocuments serves doc as JSON and YAML, each also in OpenAPI 3.0. Below a prefix, these name it as their server,
// so that generated clients use it.
func serveDocuments(mux *http.ServeMux, doc *huma.OpenAPI) {
	for route, encode := range map[string]func(*huma.OpenAPI) ([]byte, error){
		"/openapi.json":     func(doc *huma.OpenAPI) ([]byte, error) { return json.Marshal(doc) },
		"/openapi.yaml":     (*huma.OpenAPI).YAML,
		"/openapi-3.0.json": (*huma.OpenAPI).Downgrade,
		"/openapi-3.0.yaml": (*huma.OpenAPI).DowngradeYAML,
	} {
		var texts sync.Map // For each prefix, a function that encodes doc once. No client chooses a prefix.
		mux.HandleFunc("GET "+route, func(w http.ResponseWriter, r *http.Request) {
			prefix := web.PathFor(r, "")
			text, _ := texts.LoadOrStore(prefix, sync.OnceValue(func() []byte {
				served := *doc
				if prefix != "" {
					served.Servers = []*huma.Server{{URL: prefix}}
				}
				data, _ := encode(&served) // All of its types can be encoded.
				return data
			}))
			w.Header().Set("Content-Type", "application/openapi+"+path.Ext(route)[1:])
			_, _ = w.Write(text.(func() []byte)()) // The client is gone if it fails.
		})
	}
}

// describeLinks adds the header of [web.WithLinks] to the answers with which op succeeds.
func describeLinks(_ *huma.OpenAPI, op *huma.Operation) {
	for status, answer := range op.Responses {
		if !strings.HasPrefix(status, "2") || web.IsOpen(op.Path) {
			continue
		}
		if answer.Headers == nil {
			answer.Headers = make(map[string]*huma.Param)
		}
		answer.Headers[web.HeaderDashboard] = &huma.Param{Ref: "#/components/headers/" + web.HeaderDashboard}
	}
}

// All operations share these descriptions, because a schema takes almost 1 KB.
var (
	unauthorizedHeaders = map[string]*huma.Param{"WWW-Authenticate": {Description: "Asks for a bearer token.", Schema: &huma.Schema{Type: huma.TypeString}}}
	retryHeaders        = map[string]*huma.Param{"Retry-After": {Description: "After how many seconds to try again, if that may help.", Schema: &huma.Schema{Type: huma.TypeInteger}}}
)

// describeProblems adds to op the problems that come before its handler, from a [web.Guard] or from the check of its
// parameters, and a default for all others.
func describeProblems(api *huma.OpenAPI, op *huma.Operation) {
	statuses := append([]int{http.StatusBadRequest}, op.Errors...)
	if !web.IsOpen(op.Path) {
		statuses = append(statuses, http.StatusUnauthorized, http.StatusForbidden)
	}
	if len(op.Parameters) > 0 {
		statuses = append(statuses, http.StatusUnprocessableEntity)
	}
	problem := api.Components.Schemas.Schema(reflect.TypeFor[web.Problem](), true, "")
	describe := func(key, text string) *huma.Response {
		if op.Responses[key] == nil {
			op.Responses[key] = &huma.Response{Description: text}
		}
		if op.Responses[key].Content == nil {
			op.Responses[key].Content = make(map[string]*huma.MediaType)
		}
		// huma has added the media type of its own errors, which a program may have changed.
		maps.DeleteFunc(op.Responses[key].Content, func(_ string, t *huma.MediaType) bool { return t.Schema != nil && t.Schema.Ref == problem.Ref })
		op.Responses[key].Content[web.ProblemJSON] = &huma.MediaType{Schema: problem}
		return op.Responses[key]
	}
	describe("default", "Error")
	for _, status := range statuses {
		answer := describe(strconv.Itoa(status), http.StatusText(status))
		switch status {
		case http.StatusUnauthorized:
			answer.Headers = unauthorizedHeaders
		case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable:
			answer.Headers = retryHeaders
		}
	}
}
