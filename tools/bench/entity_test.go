//go:build unix

package bench

import (
	"context"
	"errors"
	"flag"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
)

var entities = flag.Int("entities", 20_000, "how many entities BenchmarkEntities starts")

// ring makes the timer of a device fire now, except in the first call.
const ring = cluster.Func[cluster.None, cluster.None]("ring")

// devices is a node whose entities have a mailbox, a timer and a hook.
type devices struct {
	node  *cluster.Node
	count int
	fired chan struct{}
	saved atomic.Int64
}

func (d *devices) serve(ctx context.Context, _ *cluster.Nursery) ([]cluster.Endpoint, error) {
	var box cluster.Mailbox
	var timer *cluster.Timer
	timer = box.After(ctx, time.Hour, func(context.Context) error {
		timer.Reset(time.Hour)
		d.fired <- struct{}{}
		return nil
	})
	isFirst := true
	return box.Serve(ring.Serve(func(context.Context, cluster.None) (cluster.None, error) {
		if !isFirst { // The time of a start should not include a timer's run.
			timer.Reset(0)
		}
		isFirst = false
		return none, nil
	})), cluster.OnEnd(ctx, func(context.Context, error) error { d.saved.Add(1); return nil })
}

// callFrom calls each device from the key first on, with that many callers.
func (d *devices) callFrom(ctx context.Context, first, callers int) error {
	var wg sync.WaitGroup
	errs := make([]error, callers)
	for i := range callers {
		wg.Go(func() {
			for key := first + i; key < d.count && errs[i] == nil; key += callers {
				_, errs[i] = ring.Call(ctx, d.node.Entity("device", strconv.Itoa(key)), none)
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// perEntity runs f once, and reports what this process and the registrar's have spent for each of count entities.
func perEntity(b *testing.B, figure string, count int, f func() error) {
	b.Helper()
	here, there := used(false), usedBy(b, rawBroker, false)
	took, err := timed(f)()
	if err != nil {
		b.Fatal(err)
	}
	hereNow, thereNow := used(false), usedBy(b, rawBroker, false)
	b.Run(figure+"/with=tandem", func(b *testing.B) {
		once(b)
		own := hereNow.Processor - here.Processor
		report(b, float64(took)/float64(count), "ns/op")
		report(b, float64(own)/float64(count), "cpu-ns/op")
		report(b, float64(own+thereNow.Processor-there.Processor)/float64(count), "total-cpu-ns/op")
		report(b, float64(hereNow.Mallocs-here.Mallocs)/float64(count), "mallocs/op")
	})
}

// The start of an entity with its first call, by one caller and by 64; its memory after its timer has fired; and its
// share of a drain, which also waits about a second for late callers.
func BenchmarkEntities(b *testing.B) {
	const callers = 64
	few, many := fixed(1000), fixed(max(*entities-1000, 1))
	d := &devices{fired: make(chan struct{}, few+many)}
	ctx, stop := context.WithTimeout(b.Context(), 15*timeout)
	defer stop()
	var err error
	d.node, err = cluster.Start(ctx, cluster.Config{Join: conn.ConnectedUrl(), CancelGrace: timeout, Kinds: []cluster.Kind{
		{Name: "device", Idle: time.Hour, Allow: func(identity.ActorID) bool { return true }, Serve: d.serve},
	}})
	if err != nil {
		b.Fatal(err)
	}
	defer d.node.Close()
	d.count = few
	perEntity(b, "startOne", few, func() error { return d.callFrom(ctx, 0, 1) })
	before := used(true)
	d.count += many
	perEntity(b, "start", many, func() error { return d.callFrom(ctx, few, callers) })
	if err := d.callFrom(ctx, few, callers); err != nil {
		b.Fatal(err)
	}
	for range many {
		select {
		case <-d.fired:
		case <-ctx.Done():
			b.Fatal("a timer has not fired")
		}
	}
	b.Run("idle/with=tandem", func(b *testing.B) {
		once(b)
		report(b, float64(used(true).Memory-before.Memory)/float64(many), "server-B/op")
		b.ReportMetric(0, "ns/op") // The time is meaningless here.
	})
	perEntity(b, "drain", d.count, func() error { return d.node.Drain(ctx) })
	if saved := int(d.saved.Load()); saved != d.count {
		b.Errorf("the drain has saved %d of %d entities", saved, d.count)
	}
}
