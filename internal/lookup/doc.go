// Package lookup answers the requests that name work by its id. The gateway, its MCP server, the registrar's API, the
// dashboard and the commands all use it, so that an id means the same everywhere.
//
//   - A [Resolver] finds the run, the job or the batch that has an id.
//   - An [Explainer] says who stopped it, and [Details] add its attempts, its error and its descendants.
//   - A [Cancel] stops it.
//   - [Route.Problem] turns an error into an HTTP status, and [ExitCode] turns that into the exit code of a command.
//
// The first three take the [Rights] of the client. Resolvers and explainers read the history, so they run in a registrar.
// Other processes send their questions there, through package runs.
package lookup
