// Package web holds what our HTTP servers have in common: the form of errors and
// streams, who may change something, and how long anything may take.
package web

import (
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"
)

// Types of content.
const (
	JSON        = "application/json"
	ProblemJSON = "application/problem+json"
	SSE         = "text/event-stream"
	Lines       = "application/x-ndjson" // A JSON document per line.
	Bytes       = "application/octet-stream"
	CBOR        = "application/cbor"
)

// Limits of every server.
const (
	WriteTimeout      = 10 * time.Second // of one answer, or of one write to a stream
	BodyTimeout       = 5 * time.Second  // of the body of a request
	Heartbeat         = 15 * time.Second // of a stream without news
	ClientTimeout     = 20 * time.Second // of a client's machine that does not answer
	readHeaderTimeout = 5 * time.Second
	idleTimeout       = 2 * time.Minute
	maxHeaderBytes    = 16 << 10
)

// NewAPI returns an API on mux that describes itself at /openapi.json.
func NewAPI(mux *http.ServeMux, title, version, description string) huma.API {
	config := huma.DefaultConfig(title, version)
	config.Info.Description = description
	config.DocsPath, config.SchemasPath, config.CreateHooks = "", "", nil // Nothing from elsewhere, nothing added to bodies.
	config.RejectUnknownQueryParameters = true
	config.Components.SecuritySchemes = map[string]*huma.SecurityScheme{"token": {
		Type: "http", Scheme: "bearer", Description: "A token from the file tokens in the keys directory of the server. A server without keys needs none.",
	}}
	config.Security = []map[string][]string{{"token": {}}, {}}
	return humago.New(mux, config)
}

// Health is the answer of a probe that passed.
type Health struct {
	Status string `json:"status" example:"ok"`
}

// Healthy says that all is well.
var Healthy = Health{Status: "ok"}
