// Package tandem is a distributed actor cluster. It runs work on other machines
// and stops it reliably, and everyone involved learns who stopped it and why.
//
// Programs need the packages cluster, service, server, client, worker and
// clustertest. The other packages are what those are built from. README.md
// shows how to begin, and ARCHITECTURE.md how Tandem is built.
package tandem
