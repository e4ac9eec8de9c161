package runopt

import (
	"cmp"
	"time"

	"github.com/tandem-actors/tandem/internal/base/actorname"
)

// The preset "at least once" stands for these options. Whoever is given the preset replaces it by them, so no message
// and no store has it, and it works with every server that knows the options. The clients and the workers in other
// languages repeat the values; the table of options in e2e keeps them equal.
const (
	// Limit (runs): Retries of `--at-least-once`: {}, which take about three hours. `--retries` changes it.
	presetRetries = 25
	// A timeout is left out. The default is a day, so a job that hangs would hold a worker for weeks.
	presetRetryOn = OnError | OnDrained | OnLost
	// PresetLease is short enough for a retry one minute after a crash: the servers wait 10 seconds beyond a lease, and
	// the retry pauses for 5. A shorter one would let the restart of a server or a database end more attempts.
	// Limit (runs): Lease of `--at-least-once`: {}. `--lost-after` changes it.
	PresetLease = 45 * time.Second
	// PresetDeployWait leaves time to notice a broken version, and to deploy another.
	// Limit (runs): Wait of `--at-least-once` for a deploy: {}. `--deploy-wait` changes it.
	PresetDeployWait = time.Hour
)

// SetAtLeastOnce gives the values of the preset to those options that are unset. actor is the name of the actor of the
// run, or empty for the defaults of a function.
func (o *Options) SetAtLeastOnce(actor string) {
	o.Retries = cmp.Or(o.Retries, new(presetRetries))
	o.RetryOn = cmp.Or(o.RetryOn, presetRetryOn)
	o.RequeueOnDrain = cmp.Or(o.RequeueOnDrain, new(true))
	o.LostAfter = cmp.Or(o.LostAfter, PresetLease)
	if !actorname.IsEntity(actor) { // The queue refuses this option for an entity.
		o.DeployWait = cmp.Or(o.DeployWait, PresetDeployWait)
	}
}

// SetAtMostOnce turns the preset off for a run whose function may declare it. Options that are set stay.
func (o *Options) SetAtMostOnce() {
	o.Retries = cmp.Or(o.Retries, new(0))
	o.RequeueOnDrain = cmp.Or(o.RequeueOnDrain, new(false))
}

// SetAtLeastOnce is like [Options.SetAtLeastOnce].
func (p *Plain) SetAtLeastOnce(actor string) {
	var preset Options
	preset.SetAtLeastOnce(actor)
	p.Retries = cmp.Or(p.Retries, *preset.Retries)
	p.RetryOn = cmp.Or(p.RetryOn, preset.RetryOn.String())
	p.RequeueOnDrain = *preset.RequeueOnDrain
	p.LostAfter = cmp.Or(p.LostAfter, preset.LostAfter)
	p.DeployWait = cmp.Or(p.DeployWait, preset.DeployWait)
}
