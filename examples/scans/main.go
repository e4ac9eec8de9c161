// Command scans is a web service with background jobs that needs no other process. An upload fans out into one run for
// each page, and a Stop button cancels them all. See docs/go-background.md.
//
// Alone, it keeps its queue in ./tandem-data. With a secret and PostgreSQL, any number of equal copies share that queue,
// and keep nothing. compose.yaml and kubernetes.yaml start three. On one host, each needs its own ports:
//
//	export TANDEM_SECRET=$(openssl rand -hex 32) TANDEM_DATABASE=postgres://… TANDEM_LISTEN=127.0.0.1:0
//	scans -http localhost:8081
//	scans -http localhost:8082
package main

import (
	"context"
	"flag"
	"net/http"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/server"
	"github.com/tandem-actors/tandem/service"
)

func main() {
	addr := flag.String("http", ":8080", "host:port of the web page, which has no login")
	flag.Parse()
	server.Main(server.FromEnv(), func(ctx context.Context, node *cluster.Node) error {
		if err := spawn(ctx, node); err != nil {
			return err
		}
		return service.HTTP(ctx, &http.Server{Addr: *addr, Handler: routes(node.Named("scans")), ReadTimeout: time.Minute})
	})
}
