// Package gateway serves the actors of a cluster over HTTP, for programs in any
// language: JSON in, JSON or a stream of it out.
//
//	POST   /v1/actors/{name}/{endpoint}   run an endpoint
//	POST   /v1/exec/{name}                run the program of a pool
//	DELETE /v1/actors/{name}              cancel an actor
//	GET    /v1/contexts                   list what runs through this gateway, or all work of an owner
//	DELETE /v1/contexts?by={owner}        cancel all work of an owner
//	POST   /v1/contexts/{id}/messages     send input to a running stream
//	DELETE /v1/contexts/{id}              cancel what a request runs
//	GET    /v1/runs, /v1/runs/{id}        list runs, show one
//	GET    /v1/runs/{id}/events           read the output of a run
//	POST   /v1/runs/{id}/messages         send input to a run
//	DELETE /v1/runs/{id}                  cancel a run
//	POST   /v1/runs/{id}/retry            repeat an ended run
//	POST   /mcp                           use tools by the Model Context Protocol
//
// The API describes itself at /openapi.json. Errors are problem details (RFC 9457).
//
// # Requests own their work
//
// When a client disconnects, or closes its half of the connection, its work is canceled
// at once. Each request acts as an actor of its own, with the name in the client's token,
// so canceled work learns which client canceled it. The id is in the header X-Tandem-Context.
//
// That name also owns the work. With the scope call, a token lists, feeds and cancels only the work of its owner.
//
// disconnect.go notices that a client has left. In an MCP session, the cancel waits 100 ms for the client's reason.
// A client that is silent, reads nothing, or stops sending its input loses its connection; see package web.
//
// With X-Tandem-Unattended or Prefer: respond-async, a request starts a run instead, which
// outlives the request and the gateway; see package runs. With call=true, the request owns a queued run.
//
// # Jobs as clients
//
// [ForJobs] serves the routes for work to the jobs of a node's pools, each with a token of its own.
//
// # Bytes
//
// JSON has no bytes, and no keys that are numbers. An endpoint that is called and needs
// them can be sent application/octet-stream or application/cbor, and answers in the same
// type. Accept can ask for JSON after bytes, and for bytes after JSON. Streams carry
// bytes of any size, in frames with raw bytes or without frames; see docs/gateway.md and package upload.
//
// # Limits
//
//	requests that run something          1024 (Config.MaxContexts), then status 429
//	requests that send messages          as many again, then 429
//	requests that read or await runs     as many again, then 429
//	body of a request                    64 MiB (Config.MaxBody), else 413; a stream of input has no limit
//	body of bytes or CBOR                also what the node's MaxMessage allows
//	all bodies with their copies         128 MiB (Config.MaxMemory), then 429; see package budget
//	requests and bodies of one owner     none (Config.OwnerRequests, Config.OwnerMemory)
//	a call, or a wait for a worker       an hour (Config.MaxWait), unless its headers say otherwise; then 504
//	a client that reads nothing          10 s, or a minute for bytes; then its work is canceled
//	answers kept for an Idempotency-Key  1024 (Config.MaxKeys), 64 MiB, an hour; see keys.go
package gateway
