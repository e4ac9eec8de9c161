// Package search is an actor that searches the files of its machine for a fixed string. The node command has it built
// in. Import this package to write a client for it, as examples/search does, or to run a searcher in your own
// program.
//
// The opener of a search sends batches of paths and receives matches. The searcher works on one batch at a time, in
// order, and marks the end of each. A context buffers few messages, so both directions are limited: there may be
// [MaxBatches] unfinished batches, and the searcher waits while [MaxUnacked] of its messages are not acknowledged.
package search

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/tandem-actors/tandem/cluster"
)

// Name is the name of the actor.
const Name = "searcher"

const (
	// MaxBatches is how many batches may be unfinished. One more ends the search
	// with [cluster.ErrBusy].
	MaxBatches = 16
	// MaxUnacked is how many messages the searcher sends before it waits for acks.
	MaxUnacked = 16
	// MaxUp is the approximate size in bytes of the matches in one message.
	MaxUp = 256 << 10
)

// Task is the endpoint of a search. The opener sends batches, then calls CloseSend.
const Task = cluster.Task[Query, cluster.None, Down, Up, Summary]("search")

// A Query says what to look for.
type Query struct {
	// Pattern is a fixed string, without newlines and NUL bytes.
	Pattern []byte `cbor:"1,keyasint"`
	// Root is the absolute path of the directory to which the paths of files are
	// relative. It is a []byte because paths need not be UTF-8.
	Root []byte `cbor:"2,keyasint"`
}

// A Down is a batch, or an ack, or both.
type Down struct {
	// Paths are the files to search. If there are none, the message is only an ack.
	Paths [][]byte `cbor:"1,keyasint,omitempty"`
	// Acks is how many Ups the opener has received since its last ack.
	Acks int `cbor:"2,keyasint,omitempty"`
}

// An Up holds matches in files of the oldest unfinished batch.
type Up struct {
	Found []Found `cbor:"1,keyasint,omitempty"`
	// Bytes is how many bytes were read for this batch. It is set with Done.
	Bytes int64 `cbor:"2,keyasint,omitempty"`
	// Done reports whether the batch is finished.
	Done bool `cbor:"3,keyasint,omitempty"`
}

// A Found holds the matches in one file. The files of a batch come in order. If a
// message is full, the next one continues with the same file.
type Found struct {
	// File is the index of the file in its batch.
	File int `cbor:"1,keyasint"`
	// Lines holds "number:text\n" for each match. The last line of a message may
	// be incomplete; the next message continues it.
	Lines []byte `cbor:"2,keyasint,omitempty"`
	// Binary reports whether this is a binary file with a match.
	Binary bool `cbor:"3,keyasint,omitempty"`
	// Err is why the file, or the rest of it, could not be read.
	Err string `cbor:"4,keyasint,omitempty"`
}

// A Summary counts what a searcher has searched and found.
type Summary struct {
	Files int64 `cbor:"1,keyasint"`
	Bytes int64 `cbor:"2,keyasint"`
	Lines int64 `cbor:"3,keyasint"`
}

// check reports what is wrong with q.
func (q Query) check() error {
	switch {
	case bytes.ContainsAny(q.Pattern, "\n\x00"):
		return errors.New("search: the pattern contains a newline or a NUL byte")
	case !filepath.IsAbs(string(q.Root)):
		return fmt.Errorf("search: root %q is not an absolute path", q.Root)
	}
	return nil
}
