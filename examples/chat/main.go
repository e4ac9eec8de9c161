// Command chat has an actor for each room, and a topic that brings its lines to the readers at all copies of the program.
//
//	go run ./examples/chat
//	curl -N localhost:8080/rooms/lobby
//	curl localhost:8080/rooms/lobby -d user=ann -d text=hello
//
// It needs no other process. docs/go-service.md shows how to run further copies.
package main

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/server"
	"github.com/tandem-actors/tandem/service"
)

func main() {
	addr := flag.String("http", "localhost:8080", "host:port of the chat, which has no login")
	flag.Parse()
	cfg := server.FromEnv()
	cfg.Node.Kinds = []cluster.Kind{room}
	server.Main(cfg, func(ctx context.Context, node *cluster.Node) error {
		mux := http.NewServeMux()
		mux.HandleFunc("POST /rooms/{name}", func(w http.ResponseWriter, r *http.Request) {
			line := Line{User: r.FormValue("user"), Text: r.FormValue("text")}
			if _, err := Say.Call(r.Context(), node.Entity("room", r.PathValue("name")), line); err != nil {
				http.Error(w, err.Error(), http.StatusBadGateway)
			}
		})
		mux.HandleFunc("GET /rooms/{name}", func(w http.ResponseWriter, r *http.Request) {
			err := listen(r.Context(), node, r.PathValue("name"), func(text string) {
				fmt.Fprintln(w, strings.ReplaceAll(text, "\n", " "))
				_ = http.NewResponseController(w).Flush() // If the reader has left, the request is canceled.
			})
			fmt.Fprintln(w, "* goodbye:", err)
		})
		return service.HTTP(ctx, &http.Server{Addr: *addr, Handler: mux, ReadHeaderTimeout: time.Minute})
	})
}
