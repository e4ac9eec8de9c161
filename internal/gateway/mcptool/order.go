package mcptool

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// IsQueued reports whether a call of t queues its run, and does not wait for a worker.
func (t Tool) IsQueued() bool { return t.Priority != nil || t.Group != "" }

// order returns the options of the runs of t as a Spec. The group still has its placeholders.
func (t Tool) order() job.Spec {
	spec := job.Spec{Options: runopt.Options{Group: string(t.Group), Replace: t.Replace, LostAfter: time.Duration(t.LostAfter)}}
	spec.AtMostOnce = t.AtMostOnce && t.IsQueued() // Other runs are never repeated.
	if t.Priority != nil {
		spec.Priority = *t.Priority
	}
	return spec
}

// checkOrder returns the first mistake in the priority, the group and the lease of t.
func (t Tool) checkOrder() error {
	if err := new(t.order()).Check(); err != nil {
		return fmt.Errorf("priority, group, replace: %w", err)
	}
	if t.LostAfter != 0 && !t.Detach {
		return errors.New("lost_after: only runs have a lease; add detach: true")
	}
	if t.IsQueued() && !t.Detach {
		return errors.New("priority, group: only runs have these; add detach: true")
	}
	return nil
}

// checkGroup returns an error unless the input of p has the arguments that its group names.
func (p *Prepared) checkGroup() error {
	for _, name := range (Group{p.Group}).names() {
		if p.input.properties()[name] == nil {
			return fmt.Errorf("group: input has no property %q; add it there, or write {{%s}} for the text {%[2]s}", name, name)
		}
	}
	return nil
}

// Order returns a Spec with the priority, the group and the lease for a call with these arguments, which
// [Prepared.Argument] has accepted.
func (p *Prepared) Order(arguments json.RawMessage) (job.Spec, error) {
	spec := p.order()
	if p.Group == "" {
		return spec, nil
	}
	values := p.valuesOf(value.JSON(arguments))
	for _, name := range (Group{p.Group}).names() {
		if values[name] == nil || values[name] == "" {
			return spec, fmt.Errorf("%q is missing or empty, and the group of the run needs it", name)
		}
	}
	spec.Group = p.Group.fill(values)
	return spec, spec.Check()
}
