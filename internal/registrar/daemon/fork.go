package daemon

import (
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/enroll"
)

// fork returns the id that the store takes if it turns out to be a copy, or zero if it keeps that of its original.
func (c *Config) fork() identity.UUID {
	if c.IsStateless { // Nothing tells whether the original has run here.
		return identity.New()
	}
	return enroll.ForkIn(c.StateDir)
}
