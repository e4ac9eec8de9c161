// Command values is Go's part in TestValues: an actor, a pool's worker, or two senders, as its argument says.
// The test writes rows.go from the table. Both must compile with release 0.6.0 and with this source.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/client"
	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/service"
	"github.com/tandem-actors/tandem/worker"
)

// These are the records of the table.
type (
	Page struct {
		Title string    `json:"title"`
		Words []int     `json:"words"`
		Seen  time.Time `json:"seen"`
	}
	Image struct {
		PNG []byte `json:"png"`
	}
	Job struct {
		Limit time.Duration `json:"limit"`
	}
	Payment struct {
		time.Time
		Cents int
	}
	Host struct {
		netip.Addr
		Port int
	}
	Basket struct {
		IDs    []int          `json:"ids"`
		Counts map[string]int `json:"counts"`
	}
)

// These are the other types of the table.
type (
	Timeout time.Duration
	Dozens  int
	Tag     string
)

func (d *Dozens) MarshalJSON() ([]byte, error) { return json.Marshal(int(*d) / 12) }

func (d *Dozens) UnmarshalJSON(text []byte) error {
	err := json.Unmarshal(text, (*int)(d))
	*d *= 12
	return err
}

func (t Tag) MarshalText() ([]byte, error) { return []byte("#" + t), nil }

func (t *Tag) UnmarshalText(text []byte) error {
	*t = Tag(text[1:])
	return nil
}

// An order is a request of the test to a sender. values_test.go explains it.
type order struct{ Verb, Sender, Actor, Endpoint, Row, Name, ID, After, Source string }

// A row has what the endpoints and the senders need of one value.
type row struct {
	endpoints []cluster.Endpoint
	handlers  []worker.Endpoint
	send      func(context.Context, *cluster.Portal, order) (string, error)
	described map[string]string // By source.
}

var rows = map[string]row{}

type parameters[T any] struct {
	Value T `json:"value"`
}

// addField adds a row whose value is a field of the argument. sources has the values that may arrive.
func addField[T any](id string, value T, sources map[string]T) {
	add(id, parameters[T]{value}, func(p parameters[T]) T { return p.Value }, sources)
}

// addWhole adds a row whose value is the argument itself.
func addWhole[T any](id string, value T, sources map[string]T) {
	add(id, value, func(v T) T { return v }, sources)
}

func add[Arg, T any](id string, arg Arg, valueOf func(Arg) T, sources map[string]T) {
	take, give, step := cluster.Func[Arg, string]("take_"+id), cluster.Func[struct{}, T]("give_"+id), cluster.Func[struct{}, string]("step_"+id)
	onTake := func(_ context.Context, got Arg) (string, error) { return describe(valueOf(got)), nil }
	onGive := func(context.Context, struct{}) (T, error) { return valueOf(arg), nil }
	onStep := func(ctx context.Context, _ struct{}) (string, error) {
		got, err := worker.Result[T](ctx)
		return describe(got), err
	}
	asItIs := func(text string) string { return text }
	r := row{
		endpoints: []cluster.Endpoint{take.Serve(onTake), give.Serve(onGive), step.Serve(onStep)},
		handlers:  []worker.Endpoint{worker.Func(string(take), onTake), worker.Func(string(give), onGive), worker.Func(string(step), onStep)},
		described: map[string]string{},
		send: func(ctx context.Context, p *cluster.Portal, o order) (string, error) {
			switch o.Endpoint {
			case "take":
				return send(ctx, p, o, take, arg, asItIs)
			case "give":
				return send(ctx, p, o, give, struct{}{}, describe[T])
			}
			return send(ctx, p, o, step, struct{}{}, asItIs)
		},
	}
	for source, value := range sources {
		r.described[source] = describe(value)
	}
	rows[id] = r
}

// noWait lets a rejected value fail at once. In earlier releases, that is the default, and has no option.
func noWait() time.Duration {
	if os.Getenv("VALUES_EARLIER") != "" {
		return 0
	}
	return -1
}

func send[Arg, Ret any](ctx context.Context, p *cluster.Portal, o order, f cluster.Func[Arg, Ret], arg Arg, show func(Ret) string) (string, error) {
	var run *cluster.Run[Ret]
	var err error
	switch o.Verb {
	case "call":
		got, err := f.Call(ctx, p, arg)
		return show(got), err
	case "schedule":
		return "", f.Schedule(ctx, p, o.Name, arg, cluster.Schedule{Cron: "0 0 29 2 *", Options: cluster.RunOptions{DeployWait: noWait()}})
	case "queue":
		run, err = f.Queue(ctx, p, arg, cluster.RunOptions{After: strings.Fields(o.After), DeployWait: noWait()})
	case "tick":
		run, err = f.RunSchedule(ctx, p, o.Name)
	case "wait":
		if run, err = f.FindRun(ctx, p, o.ID); err == nil {
			got, err := run.Wait(ctx)
			return show(got), err
		}
	}
	if err != nil {
		return "", err
	}
	return run.ID(), nil
}

// describe returns a text that differs for values of different types, also inside an interface.
func describe[T any](value T) string { return describeValue(reflect.ValueOf(&value).Elem()) }

func describeValue(v reflect.Value) string {
	var items []string
	switch kind := v.Kind(); {
	case slices.Contains([]reflect.Kind{reflect.Interface, reflect.Pointer, reflect.Slice, reflect.Map}, kind) && v.IsNil():
		return fmt.Sprintf("%s(nil)", v.Type())
	case v.Type() == reflect.TypeFor[time.Time]():
		return "time " + v.Interface().(time.Time).Format(time.RFC3339Nano)
	case kind == reflect.Interface:
		return describeValue(v.Elem())
	case kind == reflect.Slice, kind == reflect.Array:
		for i := range v.Len() {
			items = append(items, describeValue(v.Index(i)))
		}
	case kind == reflect.Struct:
		for i := range v.NumField() {
			items = append(items, describeValue(v.Field(i)))
		}
	case kind == reflect.Map:
		for _, key := range v.MapKeys() {
			items = append(items, describeValue(key)+": "+describeValue(v.MapIndex(key)))
		}
		slices.Sort(items)
	default:
		return fmt.Sprintf("%s(%v)", v.Type(), v)
	}
	return fmt.Sprintf("%s{%s}", v.Type(), strings.Join(items, ", "))
}

func main() {
	var endpoints []cluster.Endpoint
	var handlers []worker.Endpoint
	for _, r := range rows {
		endpoints, handlers = append(endpoints, r.endpoints...), append(handlers, r.handlers...)
	}
	if os.Args[1] == "worker" {
		if err := worker.Serve(handlers...); err != nil {
			panic(err)
		}
		return
	}
	service.Main(cluster.FromEnv(), func(ctx context.Context, node *cluster.Node) error {
		if os.Args[1] == "senders" {
			return startSenders(node)
		}
		_, err := node.Spawn(ctx, "go-actor", endpoints...)
		return err
	})
}

// startSenders takes orders until the process ends.
func startSenders(node *cluster.Node) error {
	os.Unsetenv("TANDEM_CLUSTER") // That was for the node. The client finds the server of its user.
	c, err := client.New(client.Config{})
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	named := map[string]func(string) *cluster.Portal{"go-node": node.Named, "go-client": c.Named}
	go http.Serve(listener, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var o order
		if err := json.NewDecoder(r.Body).Decode(&o); err != nil {
			panic(err)
		}
		text, err := rows[o.Row].described[o.Source], error(nil)
		if o.Verb != "describe" {
			text, err = rows[o.Row].send(r.Context(), named[o.Sender](o.Actor), o)
		}
		if err != nil {
			w.WriteHeader(http.StatusUnprocessableEntity)
			text = err.Error()
		}
		fmt.Fprint(w, text)
	}))
	fmt.Println("takes orders at", listener.Addr())
	return nil
}
