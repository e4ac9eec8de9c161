// Package lookup answers the requests that name work by its id. The gateway, its MCP server, the registrar's API, the
// dashboard and the commands all use it, so that an id means the same everywhere.
package lookup
