// Package httpapi is the HTTP API of a registrar, and the client that our own commands use.
//
// The API shows the cluster, and lets administrators evict nodes and drain registrars. Its
// description is at /openapi.json. Errors are problem details (RFC 9457). Whatever a version of
// the API names keeps its meaning.
//
// An index is a position in the events of one run of a registrar, written RUN-N: N is the number
// of the last event before it, and RUN the end of the registrar's uuid. Streams and blocking
// queries continue at an index. If it is from another run, or some events after it are gone,
// they start over and say so.
package httpapi
