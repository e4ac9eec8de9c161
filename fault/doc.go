// Package fault defines the errors that travel between actors: what each contains, and how it is sent.
// Programs need it to inspect such errors, or to register error types of their own. The packages for
// contexts, transport and the registry all return these errors.
//
// An error that leaves an endpoint is encoded with [Types.Marshal]. It arrives at the opener as a [*Canceled]
// or a [*RemoteError], however many actors relayed it. Both keep the source and all relays. A relay appends
// itself and may add a note, but changes nothing else.
//
// Registered error types ([Type], [Value]) and those of this package are rebuilt where they arrive,
// so errors.Is and errors.As find them. All others become a label and a text. A node rebuilds only
// types that it registered itself. A relay passes on what it does not know.
package fault
