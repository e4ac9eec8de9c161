package api

import (
	"errors"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/batches"
)

// A Claim puts the header X-Tandem-For into the API's description. [web.Guard] reads the header.
type Claim struct {
	For string `header:"X-Tandem-For" doc:"For whom the client asks, as others see it: after the name in its token and a slash. It is not checked."`
}

// A Why is the reason for a cancel.
type Why struct {
	Reason string `query:"reason" maxLength:"1024" doc:"Shown to everyone who is told of the cancel."`
	Kill   bool   `query:"kill" doc:"Kill the processes of the work at once, without time to clean up. For a context or a run, this also works after another cancel."`
	Wave   string `query:"wave" format:"uuid" doc:"An id for the cancel, chosen by the client. Cancels of requests with the same id are one cancel for tandem explain."`
	Claim
	Tree  bool // Also cancel all descendants. Only the routes with the parameter tree set it.
	Chain bool // Likewise for all steps of the chain.
}

// ReasonError returns Reason as an error, or nil if it is empty.
func (y Why) ReasonError() error {
	if y.Reason == "" {
		return nil
	}
	return errors.New(y.Reason)
}

// Cause returns the cause of the cancel, which may be nil.
func (y Why) Cause() error {
	if y.Kill {
		return cluster.Kill(y.ReasonError())
	}
	return y.ReasonError()
}

// WaveID returns the id that the client has chosen for the cancel, or zero.
func (y Why) WaveID() (id identity.UUID) {
	if id.UnmarshalText([]byte(y.Wave)) != nil {
		return identity.UUID{}
	}
	return id
}

// HeaderMaxSilence asks the route that cancels a run not to wait long for a silent party.
const HeaderMaxSilence = "X-Tandem-Max-Silence"

// Canceled says what was canceled, and in whose name.
type Canceled struct {
	API       string   `json:"api" enum:"v1"`
	Canceled  string   `json:"canceled" doc:"The whole id of what was canceled, or name@node of an actor that was canceled by name; of several, the newest."`
	Canceller string   `json:"canceller" doc:"Who others see as the canceller: the name in the client's token, and after a slash for whom it asks."`
	All       []string `json:"all,omitempty" doc:"With all=true, name@node of each actor that was canceled."`
	Others    int      `json:"others,omitempty" doc:"How many more actors of that name go on. all=true cancels them, too."`
	Ending    bool     `json:"ending,omitempty" doc:"The work of a context has not ended yet. The status is then 202."`
	TreeCounts
}

// CanceledWork says what was canceled of the work of one owner.
type CanceledWork struct {
	API       string   `json:"api" enum:"v1"`
	By        string   `json:"by" doc:"Whose work it was."`
	Canceled  []string `json:"canceled" doc:"Ids of its requests and runs."`
	Stopped   []string `json:"stopped,omitempty" doc:"What these are, for people, if the client may list that work."`
	Canceller string   `json:"canceller" doc:"Who others see as the canceller."`
	Ending    bool     `json:"ending,omitempty" doc:"Some of the work has not ended yet. The status is then 202."`
}

// A CanceledBatch says what was canceled of a batch.
type CanceledBatch struct {
	API string `json:"api" enum:"v1"`
	batches.Selection
	Canceled int `json:"canceled" doc:"How many runs were canceled."`
}
