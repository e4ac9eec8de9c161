//go:build unix

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/tandem-actors/tandem/cluster"
)

const ping = cluster.Func[cluster.None, cluster.None]("ping")

// A visit is the body of a request that concerns actors.
type visit struct {
	Kind, Key string
	Number    int // No other visit has it.
	Process   string
	Duration  time.Duration
}

// A front has the pages that use actors.
type front struct {
	node          *cluster.Node
	desk, archive *cluster.Portal // Both take letters. A slow one in the archive does not hold up the desk.
}

func (f front) addRoutes(mux *http.ServeMux) {
	for path, handle := range map[string]func(context.Context, visit) error{
		"add": f.add, "remind": f.remind, "arm": f.arm, "show": f.show, "wrong": f.sendWrong, "long": f.sendLong, "upload": upload,
	} {
		mux.HandleFunc("POST /"+path, func(w http.ResponseWriter, r *http.Request) {
			var v visit
			err := json.NewDecoder(r.Body).Decode(&v)
			if err == nil {
				err = handle(r.Context(), v)
			}
			if err != nil {
				http.Error(w, err.Error(), http.StatusServiceUnavailable)
			}
		})
	}
}

func (f front) add(ctx context.Context, v visit) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	r, err := add.Call(ctx, f.node.Entity(v.Kind, v.Key), item{v.Number, v.Process})
	if err == nil {
		life{v.Kind + ":" + v.Key, r.Fence}.record("confirmed", v.Number)
	}
	return err
}

// remind queues a reminder. One with an odd number has a group.
func (f front) remind(ctx context.Context, v visit) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	due := time.Now().Add(v.Duration)
	options := cluster.RunOptions{At: due}
	if v.Number%2 == 1 {
		options.Group, options.Replace = fmt.Sprint(v.Kind, "/remind/", v.Key, "/", v.Number), true
	}
	_, err := remind.Queue(ctx, f.node.Entity(v.Kind, v.Key), v.Number, options)
	if err == nil {
		life{v.Kind + ":" + v.Key, uint64(due.UnixMilli())}.record("due", v.Number)
	}
	return err
}

func (f front) arm(ctx context.Context, v visit) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	_, err := arm.Call(ctx, f.node.Entity("alarm", v.Key), cluster.None{})
	return err
}

// show returns the panic of a report.
func (f front) show(ctx context.Context, v visit) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	_, err := show.Call(ctx, f.node.Entity("report", v.Key), cluster.None{})
	return err
}

// sendWrong returns when the handler of a message has failed.
func (f front) sendWrong(ctx context.Context, v visit) error {
	if err := (letter{Box: "wrong", Number: v.Number, IsWrong: true}).send(ctx, f.desk); err != nil {
		return err
	}
	_, err := ping.Call(ctx, f.desk, cluster.None{}) // It runs after the message.
	return err
}

// sendLong sends a message whose handler works for a while.
func (f front) sendLong(ctx context.Context, v visit) error {
	return letter{Box: "long", Number: v.Number, Work: v.Duration}.send(ctx, f.archive)
}

// upload is a slow request that ignores its cancel.
func upload(_ context.Context, v visit) error {
	record("upload", "-", v.Number)
	time.Sleep(v.Duration)
	record("uploaded", "-", v.Number)
	return nil
}
