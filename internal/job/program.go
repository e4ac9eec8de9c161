package job

import (
	"fmt"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
)

// An Exec is a program without a protocol that runs as if it were started by a shell. It gets
// its standard input as it comes, and its output arrives as it is written, whatever bytes it
// has. The result says how it ended.
type Exec = cluster.Task[ExecArgs, cluster.None, []byte, Output, Exit]

// ExecOf returns the endpoint that runs the same program as the endpoint of that name, which
// takes and returns text.
func ExecOf(endpoint string) Exec { return Exec(endpoint + spread.ProgramSuffix) }

// ExecArgs is the argument of an [Exec].
type ExecArgs struct {
	Args [][]byte // Added to those of the command. They need not be UTF-8.
	// Merge sends standard error as standard output, in the order in which both are written.
	Merge bool `cbor:",omitempty"`

	// The pool must allow each of the following.

	// Env has more variables for the program.
	Env map[string]string `cbor:",omitempty"`
	// Dir is the program's working directory, relative to the one that it would have otherwise.
	Dir string `cbor:",omitempty"`
	// Files says that the input begins with a tar archive, which ends with its two zero blocks. The archive is
	// unpacked into the job's scratch directory before the program starts. Standard input follows it.
	Files bool `cbor:",omitempty"`
	// Fetch has paths or patterns in the scratch directory. After the program has ended, what they match is sent as
	// a tar archive, in [Output].Files.
	Fetch []string `cbor:",omitempty"`
}

// An Output is what a program has written, to one of two streams, or a part of the archive with its results.
// An empty one says that the files of [ExecArgs] are stored.
type Output struct {
	Stdout []byte `cbor:",omitempty"`
	Stderr []byte `cbor:",omitempty"`
	Files  []byte `cbor:",omitempty"` // Only with [ExecArgs].Fetch.
}

// An Exit says how a program has ended.
type Exit struct {
	Status uint8  // As in shells: the exit status, or 128 plus the number of the signal.
	Signal string `cbor:",omitempty"` // The name of that signal.
	// Leftovers is how many processes of the job were killed because they went on after the program.
	Leftovers int `cbor:",omitempty"`
}

// Warning says that processes were killed after the end of the program. It is empty if none were.
func (e Exit) Warning() string {
	switch e.Leftovers {
	case 0:
		return ""
	case 1:
		return "1 process of the job was killed, because it went on after the program had ended"
	}
	return fmt.Sprintf("%d processes of the job were killed, because they went on after the program had ended", e.Leftovers)
}
