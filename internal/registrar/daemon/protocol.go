package daemon

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/namespace"
	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/history/postgres"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// This file keeps a registrar apart from the processes of another protocol.

const (
	// lookTimeout is how long other registrars and the database may take to show their protocol. A start goes on without
	// those that are silent. That is safe, because gossip, Raft and the tables refuse another protocol, too.
	lookTimeout = 2 * time.Second
	// lookPause is the time between two looks.
	lookPause = 500 * time.Millisecond
	// quietFor is how long no look must have found one that was there. It may only have stalled, or be restarting.
	quietFor = 5 * time.Second
)

// awaitOwnProtocol waits while the cluster is served by registrars of another protocol. It must come before the history
// is opened, and before other processes can see this registrar, so that it changes nothing for them.
func (r *registrar) awaitOwnProtocol(ctx context.Context) error {
	if r.cfg.IsStateless { // Such a copy has waited for its database, which alone knows the others.
		return nil
	}
	why := r.findOtherProtocol(ctx)
	if why == nil {
		return nil
	}
	defer r.serveWaiting()()
	return awaitQuiet(ctx, r.cfg.Logger, why, r.findOtherProtocol)
}

// awaitQuiet waits until look, whose last result is why, has found nobody for quietFor.
func awaitQuiet(ctx context.Context, log *slog.Logger, why error, look func(context.Context) error) error {
	for logged, seen := "", time.Now(); why != nil || time.Since(seen) < quietFor; why = look(ctx) {
		if why != nil {
			seen = time.Now()
		}
		if why != nil && why.Error() != logged {
			logged = why.Error()
			LogWaiting(log, why)
		}
		if err := sleep.For(ctx, lookPause); err != nil {
			return err
		}
	}
	return context.Cause(ctx) // A look that is canceled finds nobody.
}

// LogWaiting logs that a server waits until those of another protocol have stopped.
func LogWaiting(log *slog.Logger, why error) {
	// Log: The server changes nothing and is not ready. It goes on by itself when [all of them have stopped](upgrades.md).
	log.Warn("waiting for the servers of another release to stop", slog.String("reason", why.Error()))
}

// findOtherProtocol returns an error that names a registrar of another protocol, if such ones serve the cluster.
func (r *registrar) findOtherProtocol(ctx context.Context) error {
	ctx, stop := context.WithTimeout(ctx, lookTimeout)
	defer stop()
	var inDatabase error
	var asking sync.WaitGroup
	if r.cfg.Database != nil {
		asking.Go(func() {
			// The store reports all other failures, and outlasts them.
			if err := postgres.CheckProtocol(ctx, r.cfg.Database); errors.Is(err, postgres.ErrOtherProtocol) {
				inDatabase = err
			}
		})
	}
	seeds := r.cfg.Join
	if len(seeds) == 0 {
		seeds = r.servers().Seeds
	}
	// Up to 0.7.0, the registrars of a cluster without keys had none for their gossip either.
	inGossip := discovery.Internal(door.Key{}).CheckPeers(ctx, discovery.RegistrarConfig{
		Realm: r.cfg.Realm, State: r.state, Gossip: &discovery.GossipConfig{Seeds: seeds, Keys: r.gossipKeys()},
	}, r.cfg.OwnUserOnly)
	asking.Wait()
	return cmp.Or(inGossip, inDatabase)
}

// serveWaiting answers at the port of the API that the registrar is alive but not ready, until stop is called. It does
// without that port if it is taken, because the registrar for which this one waits may have it.
func (r *registrar) serveWaiting() (stop func()) {
	listener, err := web.Listen(r.cfg.HTTP)
	if err != nil {
		return func() {}
	}
	listener = r.restrictListener(listener)
	if c := r.keys.tlsFiles().Web(r.cfg.Brought); c != nil {
		listener = tls.NewListener(listener, c)
	}
	server := web.NewServer(http.HandlerFunc(answerWaiting), r.cfg.Logger)
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(listener) }) // The start goes on without it.
	return func() {
		ctx, cancel := context.WithTimeout(context.Background(), lookPause)
		defer cancel()
		_ = server.Close(ctx) // It cuts the connections that remain.
		serving.Wait()
	}
}

// answerWaiting needs no token, and so names no other server.
func answerWaiting(w http.ResponseWriter, req *http.Request) {
	if req.URL.Path == "/livez" {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(web.Healthy) // It fails only if the client has left.
		return
	}
	web.Problemf(http.StatusServiceUnavailable, "not-ready", "the server waits for the servers of another release to stop").
		WithHint("its log names them").WithRetry(1).Write(w)
}

// unnumberedQueueSubject is where the processes of 0.7.0 and earlier ask the queue.
func unnumberedQueueSubject(realm string) string { return namespace.Of(realm) + "api.queue" }

// refuseUnnumberedQueue refuses each request there, until the bus closes. Without a subscriber, those processes would
// conclude that the cluster has no queue. Their nodes would then drop the large results that steps wait for, and their
// commands would tell users to update the servers.
func (r *registrar) refuseUnnumberedQueue() error {
	refusal := queue.Marshal(struct {
		Refusal queue.Refusal `cbor:"1,keyasint"`
		Why     string        `cbor:"2,keyasint"`
		Level   int           `cbor:"15,keyasint"` // They read only an answer that has their level.
	}{queue.NotAllowed, release.Build{}.Check("this process", "the server").Error(), 5})
	_, err := r.bus.Subscribe(unnumberedQueueSubject(r.cfg.Realm), "registrars", func(_, reply string, _ []byte) {
		if reply != "" {
			_ = r.bus.Publish(reply, "", refusal) // If it is lost, the request is repeated.
		}
	})
	return err
}
