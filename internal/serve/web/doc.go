// Package web holds what Tandem's HTTP servers have in common: the format of errors and streams, access control,
// and timeouts.
//
// A server closes a connection if the client's kernel answers neither data nor keep-alive probes (liveness.go), if the
// client reads nothing (writer.go), or if its input stalls (body.go).
package web

import (
	"time"

	"github.com/tandem-actors/tandem/internal/link/webcore"
)

// Content types.
const (
	JSON        = "application/json"
	ProblemJSON = webcore.ProblemJSON
	SSE         = "text/event-stream"
	Lines       = "application/x-ndjson"          // A JSON document per line.
	Frames      = "application/vnd.tandem.frames" // Lines, of which some are followed by raw bytes.
	Bytes       = "application/octet-stream"
	CBOR        = "application/cbor"
)

// Limits of every server.
const (
	WriteTimeout = webcore.WriteTimeout // for a client that reads nothing of a response
	BodyTimeout  = webcore.BodyTimeout  // for reading the body of a request, unless a [Body] reads it
	Heartbeat    = 15 * time.Second     // between heartbeats on an idle stream
	// Limit (gateway): Silence of a client's machine: {}. The connection is closed, and its work is canceled.
	ClientTimeout     = 20 * time.Second // until an unresponsive client machine counts as gone
	readHeaderTimeout = 5 * time.Second
	idleTimeout       = 2 * time.Minute
	// Limit (gateway): Headers of a request: {bytes}. Status 431.
	maxHeaderBytes = 16 << 10
)

// ClientIdleTimeout is how long our clients keep an idle connection. A server closes one that has had no request
// after readHeaderTimeout. A request that meets this close fails, because [net/http.Transport] repeats one only on a
// connection that was used before.
const ClientIdleTimeout = 2 * time.Second

// Health is the answer of a probe that passed.
type Health struct {
	Status string `json:"status" example:"ok"`
}

// Healthy is the response to every probe that passes.
var Healthy = Health{Status: "ok"}
