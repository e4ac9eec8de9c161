package main

import (
	"context"
	"expvar"
	"log"
	"net/http"
	"os"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/server"
	"github.com/tandem-actors/tandem/service"
)

func init() {
	cfg := server.Config{Dir: os.Args[2], Listen: "127.0.0.1:0"}
	starts["profiler"] = func() { http.Handle("GET /debug/pprof/", server.Profiler()) }
	starts["Start"] = func() {
		s, err := server.Start(context.Background(), cfg)
		if err == nil {
			_, err = s.LoginToken(context.Background(), "ann")
		}
		if err != nil {
			log.Fatal(err)
		}
	}
	starts["Main"] = func() {
		server.Main(cfg, func(ctx context.Context, _ *cluster.Node) error {
			expvar.NewInt("orders")
			service.Go(ctx, func(context.Context) error {
				for range 3000 { // The setup returns meanwhile.
					r, _ := http.NewRequest(http.MethodGet, "/debug/vars", nil)
					if _, pattern := http.DefaultServeMux.Handler(r); pattern != "/" {
						break
					}
					time.Sleep(10 * time.Millisecond)
				}
				report()
				return nil
			})
			return nil
		})
	}
}
