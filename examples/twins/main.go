// Command twins has an actor for each thermometer. It takes reports without an answer, notices silence with a timer, saves
// its state at its end, and is started again by reminders.
//
//	go install ./examples/twins && cd "$(mktemp -d)" && twins
//	curl localhost:8080/devices/attic/reports -d celsius=21.5
//	curl localhost:8080/devices/attic/reminders -d chore=calibrate -d in=10s
//	curl localhost:8080/devices/attic
//
// It needs no other process. docs/go-service.md shows how to run further copies. They must share their working directory,
// in which the twins are saved.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"net/http"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/server"
	"github.com/tandem-actors/tandem/service"
)

func main() {
	addr := flag.String("http", "localhost:8080", "host:port of the API, which has no login")
	flag.Parse()
	cfg := server.FromEnv()
	cfg.Node.Kinds = []cluster.Kind{twinKind}
	server.Main(cfg, func(ctx context.Context, node *cluster.Node) error {
		twin := func(r *http.Request) *cluster.Portal { return node.Entity("twin", r.PathValue("id")) }
		mux := http.NewServeMux()
		mux.HandleFunc("POST /devices/{id}/reports", func(w http.ResponseWriter, r *http.Request) {
			var celsius float64
			if err := json.Unmarshal([]byte(r.FormValue("celsius")), &celsius); err != nil { // ParseFloat would accept NaN.
				http.Error(w, "celsius must be a number like 21.5", http.StatusBadRequest)
				return
			}
			if err := Report.Send(r.Context(), twin(r), celsius); err != nil {
				http.Error(w, err.Error(), http.StatusBadGateway)
			}
		})
		mux.HandleFunc("POST /devices/{id}/reminders", func(w http.ResponseWriter, r *http.Request) {
			delay, err := time.ParseDuration(r.FormValue("in"))
			if err != nil {
				http.Error(w, "in must be a duration like 24h", http.StatusBadRequest)
				return
			}
			// A short lease has it repeated soon if a machine vanishes just as the reminder fires.
			options := cluster.RunOptions{Delay: delay, LostAfter: 10 * time.Second}
			if _, err := Remind.Queue(r.Context(), twin(r), r.FormValue("chore"), options); err != nil {
				http.Error(w, err.Error(), http.StatusBadGateway)
			}
		})
		mux.HandleFunc("GET /devices/{id}", func(w http.ResponseWriter, r *http.Request) {
			state, err := Get.Call(r.Context(), twin(r), cluster.None{})
			if err != nil {
				http.Error(w, err.Error(), http.StatusBadGateway)
				return
			}
			_ = json.NewEncoder(w).Encode(state) // It fails only if the client has left.
		})
		return service.HTTP(ctx, &http.Server{Addr: *addr, Handler: mux, ReadTimeout: time.Minute})
	})
}
