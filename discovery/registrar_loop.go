package discovery

import (
	"log/slog"
	"time"

	"github.com/tandem-actors/tandem/internal/base/actorname"
)

// receive decodes a message from the bus and queues it for the loop.
func (r *Registrar) receive(subject, reply string, data []byte) {
	if len(data) == 0 {
		return // The bus reports that a message with a reply subject had no subscriber.
	}
	m, err := decodeMessage(data)
	if err != nil {
		r.refuse(subject, reply, err)
		return
	}
	r.enqueue(input{message: m, subject: subject, reply: reply})
}

// enqueue queues an input for the loop without blocking. If the queue is full, it drops and counts the input.
func (r *Registrar) enqueue(in input) {
	select {
	case r.inputs <- in:
	default:
		r.dropped.Add(1)
	}
}

// loop is the goroutine that owns the core. It runs until the registrar is closed.
func (r *Registrar) loop() {
	ticker := time.NewTicker(r.cfg.Heartbeat / 5)
	defer ticker.Stop()
	// Tick at once, so that the roll call starts now and the core knows the state of the bus.
	r.step(input{tick: r.tickInfo()})
	for {
		select {
		case in := <-r.inputs:
			r.step(in)
		case in := <-r.submitted:
			r.step(in)
		case call := <-r.calls:
			call()
		case <-ticker.C:
			r.step(input{tick: r.tickInfo()})
		case <-r.done.Done():
			return
		}
	}
}

// tickInfo collects the state of the bus and the gossip for a tick of the core.
func (r *Registrar) tickInfo() *tickInfo {
	s := &tickInfo{answerLimit: payloadLimit(maxAnswer, r.cfg.Bus)}
	if err := r.cfg.Bus.Err(); err != nil {
		s.busError = err.Error()
	}
	if r.gossip == nil {
		return s
	}
	for _, m := range r.gossip.Registrars() {
		if m.ID != r.id {
			s.alive = append(s.alive, m)
		} else {
			s.addr = m.Addr
		}
	}
	s.health, s.alone = r.gossip.HealthScore(), len(s.alive) == 0 && r.gossip.HasSeeds()
	list := r.gossip.servers()
	s.gone = list.Gone
	if list.IsOpen {
		s.listed = list.Names
		r.gossip.followSeeds(list.Seeds)
	}
	return s
}

// step passes in to the core and performs the outputs. Events go first, so that watchers have them by the time a
// node receives an answer that depends on them.
func (r *Registrar) step(in input) {
	out := r.core.Step(time.Now(), in)
	for _, o := range out {
		if o.action == actEvent {
			r.recordEvent(o.event)
		}
	}
	for _, o := range out {
		switch o.action {
		case actPublish:
			r.publish(o)
		case actSend:
			if r.gossip != nil {
				r.gossip.Send(o.to, o.messages...)
			}
		case actBroadcast:
			if r.gossip != nil {
				r.gossip.Broadcast(o.to, o.messages[0])
			}
		// A probe waits for the network, so it runs outside the loop. The core limits how many run.
		case actProbe:
			r.wg.Go(func() {
				res := r.runProbe(o.probe)
				r.submit(input{probeResult: &res})
			})
		case actEvent: // Handled above.
		case actFinish:
			o.command.finish(o.result, o.err)
		}
	}
}

// submit passes a probe result or a command to the loop, and blocks until the loop takes it. It returns false if
// the registrar is closed.
func (r *Registrar) submit(in input) bool {
	select {
	case r.submitted <- in:
		return true
	case <-r.done.Done():
		return false
	}
}

// recordEvent passes an event to watchers and the log.
func (r *Registrar) recordEvent(e Event) {
	r.recordChange(e)
	if e.Type == eventNodeDraining {
		return
	}
	e = r.history.add(e)
	level := slog.LevelInfo
	// Entities come and go all the time, and their names have the keys of users. The loss of their node is its own event.
	if e.Actor != nil && actorname.IsEntity(e.Actor.Name) || actorname.IsEntity(e.Canceller) {
		level = slog.LevelDebug
	}
	// Events are frequent, so do not build attributes that would be discarded.
	if !r.cfg.Logger.Enabled(r.done, level) {
		return
	}
	attrs := []any{slog.Any("node", e.Node)}
	if e.Actor != nil {
		attrs = append(attrs, slog.String("actor", e.Actor.Name), slog.Any("uuid", e.Actor.UUID))
	}
	if e.Reason != "" {
		attrs = append(attrs, slog.String("reason", e.Reason))
	}
	if e.Canceller != "" {
		attrs = append(attrs, slog.String("canceller", e.Canceller))
	}
	// Log (info): A node or an actor came, went, or does not answer. `event` says which.
	r.cfg.Logger.Log(r.done, level, "registry changed", append(attrs, slog.String("event", string(e.Type)))...)
}

// publish sends messages over the bus, unless the bus is down and would block the loop. A lost message does no
// harm: the next heartbeat or the node's retry causes another.
func (r *Registrar) publish(o output) {
	if r.cfg.Bus.Err() != nil {
		return
	}
	for _, m := range o.messages {
		if err := r.cfg.Bus.Publish(o.to, o.reply, m.Encode()); err != nil {
			r.cfg.Logger.Debug("registry message not sent", slog.String("subject", o.to), slog.Any("error", err))
		}
	}
}

// onLoop runs f on the loop, where it may use the core, and waits for it. It does nothing once the registrar is
// closed.
func (r *Registrar) onLoop(f func()) {
	finished := make(chan struct{})
	select {
	case r.calls <- func() { f(); close(finished) }:
		<-finished
	case <-r.done.Done():
	}
}
