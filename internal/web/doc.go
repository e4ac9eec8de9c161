// Package web holds what Tandem's HTTP servers have in common: the format of errors and streams, access control,
// and timeouts.
package web

import (
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"
)

// Content types.
const (
	JSON        = "application/json"
	ProblemJSON = "application/problem+json"
	SSE         = "text/event-stream"
	Lines       = "application/x-ndjson"          // A JSON document per line.
	Frames      = "application/vnd.tandem.frames" // Lines, of which some are followed by raw bytes.
	Bytes       = "application/octet-stream"
	CBOR        = "application/cbor"
)

// Limits of every server.
const (
	WriteTimeout      = 10 * time.Second // for a client that reads nothing of a response
	BodyTimeout       = 5 * time.Second  // for reading the body of a request, unless a [Body] reads it
	Heartbeat         = 15 * time.Second // between heartbeats on an idle stream
	ClientTimeout     = 20 * time.Second // until an unresponsive client machine counts as gone
	readHeaderTimeout = 5 * time.Second
	idleTimeout       = 2 * time.Minute
	maxHeaderBytes    = 16 << 10
)

// NewAPI returns an API on mux that describes itself at /openapi.json.
func NewAPI(mux *http.ServeMux, title, version, description string) huma.API {
	config := huma.DefaultConfig(title, version)
	config.Info.Description = description
	// The docs page would load files from other sites, and the default hooks would add a field to response bodies.
	config.DocsPath, config.SchemasPath, config.CreateHooks = "", "", nil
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

// Healthy is the response to every probe that passes.
var Healthy = Health{Status: "ok"}
