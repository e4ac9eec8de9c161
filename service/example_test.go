package service_test

import (
	"context"
	"fmt"
	"net/http"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/service"
)

const Greet = cluster.Func[string, string]("greet")

func greet(_ context.Context, name string) (string, error) { return "Hello, " + name + "!", nil }

func ExampleMain() {
	service.Main(cluster.FromEnv(), func(ctx context.Context, node *cluster.Node) error {
		_, err := node.Spawn(ctx, "greeter", Greet.Serve(greet))
		return err
	})
}

func ExampleHTTP() {
	service.Main(cluster.FromEnv(), func(ctx context.Context, node *cluster.Node) error {
		mux := http.NewServeMux()
		mux.HandleFunc("GET /hello", func(w http.ResponseWriter, r *http.Request) {
			text, err := Greet.Call(r.Context(), node.Named("greeter"), "world")
			if err != nil {
				http.Error(w, err.Error(), http.StatusBadGateway)
				return
			}
			fmt.Fprintln(w, text)
		})
		return service.HTTP(ctx, &http.Server{Addr: ":8080", Handler: mux})
	})
}
