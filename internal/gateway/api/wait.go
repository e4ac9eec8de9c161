package api

import (
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/runproto/runapi"
)

// A Wait is the request of a Go program for the end of a run.
type Wait struct {
	runapi.Sender
	Run identity.UUID
}
