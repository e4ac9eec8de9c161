package cluster

import (
	"context"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/canceltrace"
	"github.com/tandem-actors/tandem/internal/actor/engine"
	"github.com/tandem-actors/tandem/internal/actor/entity"
	"github.com/tandem-actors/tandem/internal/actor/observe"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/enroll/membership"
	"github.com/tandem-actors/tandem/internal/link/tunneling"
	"github.com/tandem-actors/tandem/internal/protocol/work"
	"github.com/tandem-actors/tandem/internal/runproto/goworker"
	"github.com/tandem-actors/tandem/internal/runproto/runapi"
)

// Internal is the door for the other packages of Tandem. Programs cannot call it.
func Internal(door.Key) packageDoor { return packageDoor{} }

// A packageDoor has what internal packages need without a node.
type packageDoor struct{}

// WithTunnels returns cfg for a node that has these ends of tunnels.
func (packageDoor) WithTunnels(cfg Config, ends tunneling.Ends) Config {
	cfg.tunnels = ends
	return cfg
}

// Named returns a portal to the actors of a name. It has no node, and sends all its requests to b.
func (packageDoor) Named(b runapi.Backend, name string) *Portal {
	return clientPortal(b, &entity.Route{Name: name})
}

// Entity is like Named for an entity.
func (packageDoor) Entity(b runapi.Backend, kind, key string) *Portal {
	return clientPortal(b, entity.To(kind, key))
}

// OnLateResult returns a portal to the actor of p. If an endpoint that is called through it returns a result after its
// cancel, f gets that result before the call returns.
func (packageDoor) OnLateResult(p *Portal, f func([]byte)) *Portal {
	return p.with(func(o *engine.Options) { o.OnLateResult = f })
}

func clientPortal(b runapi.Backend, r *entity.Route) *Portal {
	return &Portal{client: &b, id: identity.ActorID{Name: r.Name}, route: r}
}

// Internal is the door for the other packages of Tandem. Programs cannot call it.
func (n *Node) Internal(door.Key) nodeDoor { return nodeDoor{n} }

// A nodeDoor has what internal packages need of a node.
type nodeDoor struct{ node *Node }

// CancelTracer returns what makes the spans of the node's cancels.
func (d nodeDoor) CancelTracer() *canceltrace.Tracer { return d.node.engine.Observer.Cancels }

// Tracer returns what makes the spans of the node's work.
func (d nodeDoor) Tracer() *observe.Tracer { return d.node.engine.Observer.Tracer }

// Answers reports whether node answers a probe before ctx is done.
func (d nodeDoor) Answers(ctx context.Context, node identity.NodeID) bool {
	return d.node.engine.Registry.Internal(door.Key{}).Answers(ctx, node.UUID)
}

// AwaitAdmission returns an error if the registrars refuse the node for its protocol. It may be called once.
func (d nodeDoor) AwaitAdmission(ctx context.Context) error {
	return d.node.engine.Registry.Internal(door.Key{}).AwaitAdmission(ctx)
}

// Go runs f in a goroutine for which Close waits. Its ctx ends when the node closes.
func (d nodeDoor) Go(f func(context.Context)) { d.node.engine.Go(f) }

// BeginStop says that the node will be closed, so that Close also returns the failures of actors that end until then.
func (d nodeDoor) BeginStop() {
	d.node.engine.EndReport.BeginStop()
	d.node.outbox.BeginStop()
}

// BeginProgramStop is BeginStop for a program whose exit code says what the stop has lost. Of its messages, only those
// count that are dropped from now on. Servers that stop meanwhile stay for the node, until deadline at most.
func (d nodeDoor) BeginProgramStop(deadline time.Time) {
	d.node.engine.EndReport.BeginStop()
	d.node.outbox.ReportOnlyDrops()
	d.node.stopNotice.Begin(deadline, true)
}

// AwaitTasks says that the program waits for its own tasks between the drain and the close. The node then starts the
// entities that they call, if no other node does.
func (d nodeDoor) AwaitTasks() { d.node.engine.AwaitsTasks.Store(true) }

// BeforeClose makes Close call f first. It must be called before the node is shared.
func (d nodeDoor) BeforeClose(f func()) { d.node.beforeClose = f }

// SetCordoned says whether to leave new entities to other nodes.
func (d nodeDoor) SetCordoned(isCordoned bool) { d.node.engine.IsCordoned.Store(isCordoned) }

// HasKeys reports whether the cluster of the node has keys.
func (d nodeDoor) HasKeys() bool { return d.node.fabric.Keys != "" || d.node.fabric.Uplink != nil }

// IsCordoned returns what SetCordoned has last said.
func (d nodeDoor) IsCordoned() bool { return d.node.engine.IsCordoned.Load() }

// TakeOverUplink returns the uplink of the node, or nil if it has none. From then on the caller describes the node to
// the servers, and closes it if its machine is removed.
func (d nodeDoor) TakeOverUplink() *membership.Uplink {
	n := d.node
	if n.fabric.Uplink != nil {
		n.unfollowMachine()
	}
	return n.fabric.Uplink
}

// Ends returns the ended jobs that the node has counted for each name.
func (d nodeDoor) Ends() map[string]work.Pool {
	byName, _ := d.node.engine.Ends()
	return byName
}

// OpenSlot returns a slot at an actor of the node, for the manager on that node. No handler begins in it once taking is done.
func (d nodeDoor) OpenSlot(taking context.Context, ask goworker.Ask) (goworker.Slot, error) {
	n := d.node.engine
	return n.Slots.OpenLocal(taking, n.Actor(ask.Actor), ask.Endpoint)
}

// OpenCounter is like OpenSlot for many runs. It signals granted for each new place, and returns nil if there is no such lane.
func (d nodeDoor) OpenCounter(taking context.Context, ask goworker.Ask, granted chan struct{}) goworker.Counter {
	n := d.node.engine
	return n.Slots.OpenCounter(taking, n.Actor(ask.Actor), ask.Endpoint, granted)
}

// Closed is closed when the closing node has sent its last messages.
func (d nodeDoor) Closed() <-chan struct{} { return d.node.engine.Closing.Done() }

// AttachBackends lets the node carry out its requests about runs, and those of nodes without a backend. When its mayWait
// is done, a backend refuses the calls that wait for a worker. isForMachines says that the senders may have fewer rights
// than the node. During a drain, the node's own work may still wait for workers. Other nodes must do that elsewhere.
func (d nodeDoor) AttachBackends(newBackend func(mayWait context.Context, isForMachines bool) runapi.Backend) error {
	n := d.node
	n.backends.own.Store(new(newBackend(context.Background(), false)))
	mayWait, refuseWaiting := context.WithCancel(context.Background())
	n.engine.OnDrain(refuseWaiting)
	forOthers := nodeBackend{n, new(newBackend(mayWait, d.HasKeys()))}
	return d.Offer(backendService, askBackend.Serve(forOthers.serve).WithCancelGrace(runapi.CancelGrace))
}
