package lease

import (
	"context"
	"time"
)

// A Table is the database's row that says which copy hosts the shared voter (rule 20). One goroutine uses it.
type Table interface {
	// Read returns the row, from a server that accepts writes. It leaves out the state unless withState is set.
	Read(ctx context.Context, withState bool) (View, error)
	// Write stores row durably, and reports true, if the server is still in that run and the stored version is the one
	// before row's. After an error, the write may have happened, or may yet happen.
	Write(ctx context.Context, run string, row Row) (bool, error)
}

// A Row is what a host stores.
type Row struct {
	Version int64
	Host    int64         // It is new each time that a copy takes the row, and zero if the row is free.
	Name    string        // Of the copy that has written the row.
	Promise time.Duration // How long promises may last after the host's last answer (rule 23).
	Ceiling uint64        // No fencing number was higher (rule 26).
	State   []byte        // What a host has left for the next one (rule 24), or nil.
}

// A View is the row as it was read, with facts about the database.
type View struct {
	Row
	// Run changes with each start of the database server, and with a failover.
	Run string
	// HasState says that the row has a state that was stored in this run (rule 25). That of a new cluster is empty.
	HasState   bool
	Clock      time.Time // Of the database.
	Dispatcher Dispatcher
}

// A Dispatcher says which copy serves the queue. That copy reaches the most others, so it should host the voter, too.
type Dispatcher uint8

// The dispatchers.
const (
	NoCopy Dispatcher = iota
	ThisCopy
	OtherCopy
)
