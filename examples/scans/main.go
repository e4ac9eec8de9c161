// Command scans is a web service with background jobs that needs no other process. An upload fans out into one run for
// each page, and a Stop button cancels them all. See docs/go-background.md.
//
// The first copy prints the variables with which further copies join it. Three copies survive the loss of one. On one
// host, each needs its own directory and ports:
//
//	TANDEM_STATE_DIR=a TANDEM_LISTEN=127.0.0.1:9001 scans -http localhost:8081
//	export TANDEM_JOIN=… TANDEM_JOIN_TOKEN=…
//	TANDEM_STATE_DIR=b TANDEM_LISTEN=127.0.0.1:9002 scans -http localhost:8082
//	TANDEM_STATE_DIR=c TANDEM_LISTEN=127.0.0.1:9003 scans -http localhost:8083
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
