package service_test

import (
	"context"
	"database/sql"
	"fmt"
	"log"
	"net/http"
	"os"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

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

func ExampleGo_singleton() {
	matchmake := func(ctx context.Context) error {
		<-ctx.Done()
		return nil
	}
	service.Main(cluster.FromEnv(), func(ctx context.Context, node *cluster.Node) error {
		service.Go(ctx, func(ctx context.Context) error { return node.Singleton(ctx, "matchmaker", matchmake) })
		return nil
	})
}

func ExampleDefer() {
	db, err := sql.Open("pgx", os.Getenv("DATABASE_URL"))
	if err != nil {
		log.Fatal(err)
	}
	service.Main(cluster.FromEnv(), func(ctx context.Context, _ *cluster.Node) error {
		service.Defer(ctx, func(context.Context) error { return db.Close() })
		return nil
	})
}

func ExampleMetrics() {
	orders := promauto.NewCounter(prometheus.CounterOpts{Name: "shop_orders_total", Help: "Orders that were placed."})
	service.Main(cluster.FromEnv(), func(ctx context.Context, _ *cluster.Node) error {
		service.Metrics(ctx, prometheus.DefaultGatherer)
		orders.Inc()
		return nil
	})
}
