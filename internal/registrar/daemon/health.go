package daemon

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/namespace"
	"github.com/tandem-actors/tandem/internal/link/finding"
	"github.com/tandem-actors/tandem/internal/registrar/clocks"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
)

// checkupTimeout is how long another registrar may take for its checkup. It is enough for a closed port, and less than
// the default timeout of "tandem check".
const checkupTimeout = askTimeout + portTimeout + time.Second

// startClocks begins to compare the clock with those of the other registrars.
func (r *registrar) startClocks() (err error) {
	self := clocks.Registrar{Name: r.cfg.Name, ID: r.discovery.Status().ID}
	r.clocks, err = clocks.Start(clocks.Config{Bus: r.data, Realm: r.cfg.Realm, Self: self, Others: func() (others []clocks.Registrar) {
		for _, m := range r.discovery.Status().Members {
			if m.ID != self.ID {
				others = append(others, clocks.Registrar{Name: m.Name, ID: m.ID})
			}
		}
		return others
	}})
	return err
}

// registryTroubles returns why the registry is degraded, and why its state is not saved.
func (r *registrar) registryTroubles() (degraded, unsaved error) {
	degraded, unsaved = r.discovery.Internal(door.Key{}).Troubles()
	isSplit := degraded != nil && finding.In(degraded).Code == finding.Split
	if split := r.mesh.split.Load(); split != nil && isSplit {
		return split.err, unsaved // The registry gets only its text, and not the names of the registrars.
	}
	return degraded, unsaved
}

// A checkupAnswer is what a registrar says about itself to another.
type checkupAnswer struct {
	httpapi.Checkup
	Error string `json:"error,omitempty"`
}

func (r *registrar) checkupSubject(id identity.UUID) string {
	return namespace.Of(r.cfg.Realm) + "reg.checkup." + id.String()
}

// serveCheckups runs this registrar's health checks whenever another registrar asks, and replies with the result, until
// the bus closes. Running checks end when ctx is done.
func (r *registrar) serveCheckups(ctx context.Context) error {
	_, err := r.data.Subscribe(r.checkupSubject(r.discovery.Status().ID), "", func(_, reply string, _ []byte) {
		// The goroutines cannot pile up, because Checkup refuses at once if too many are under way.
		r.wg.Go(func() {
			checkup, err := r.http.Checkup(ctx)
			answer := checkupAnswer{Checkup: checkup}
			if err != nil {
				answer.Error = err.Error()
			}
			if data, err := json.Marshal(answer); err == nil && reply != "" {
				_ = r.data.Publish(reply, "", data) // If it is lost, the check says that there was no answer.
			}
		})
	})
	return err
}

// askCheckup asks another registrar to run its health checks, and returns the result, as "tandem check" needs it.
func (r *registrar) askCheckup(ctx context.Context, id identity.UUID) (httpapi.Checkup, error) {
	ctx, stop := context.WithTimeoutCause(ctx, checkupTimeout, fmt.Errorf("it is silent for %v", checkupTimeout))
	defer stop()
	var answer checkupAnswer
	data, err := r.data.Request(ctx, r.checkupSubject(id), nil)
	switch {
	case err != nil && ctx.Err() != nil:
		// The error of the bus names the NATS subject, which tells an operator nothing.
		err = context.Cause(ctx)
	case err == nil:
		err = json.Unmarshal(data, &answer)
	}
	if answer.Error != "" {
		err = errors.New(answer.Error)
	}
	return answer.Checkup, err
}
