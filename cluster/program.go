package cluster

import (
	"context"
	"fmt"
	"strings"

	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/runproto/goworker"
	"github.com/tandem-actors/tandem/internal/runproto/runapi"
)

// Program returns the Func that runs the program of a pool, as "tandem exec" does. An empty endpoint is the pool's default
// one. It can be called, queued and scheduled, but not served. A call goes to any pool with the name of the portal, and
// waits for a free worker. The program finds its standard input ended.
//
// An exit status other than 0 gives both the [Output] and a [*RemoteError]. More than 32 MiB of output is a [*TooLarge].
// If the start of a run's output is no longer kept, [Run.Wait] returns the rest, and an error that matches [ErrNotFound].
func Program(endpoint string) Func[Command, Output] {
	return Func[Command, Output](endpoint + spread.ProgramSuffix)
}

// A Command says how to run a [Program]. Its pool must allow Env and Dir.
type Command struct {
	Args []string          // They follow those of the pool's command.
	Env  map[string]string // More variables.
	Dir  string            // The working directory, relative to the usual one.

	_ [0]func()
}

// Output is the result of a [Program].
type Output struct {
	Stdout, Stderr []byte
	ExitCode       int // As in shells: the exit status, or 128 plus the number of a signal.

	_ [0]func()
}

// namesProgram reports whether the [Func] with that name is from [Program].
func namesProgram[Arg any](name string) bool {
	return strings.HasSuffix(name, spread.ProgramSuffix) && is[*Arg, *Command]()
}

// refusedProgram returns an endpoint with which no actor can be spawned.
func refusedProgram(name string) Endpoint {
	err := fmt.Errorf("%w: only a pool can serve a Program: declare a Func of your own", ErrMisuse)
	refuse := func(context.Context, driver.Peer, []byte) ([]byte, error) { return nil, err }
	return Endpoint{driver.Endpoint{Name: name, Func: refuse, Runs: &goworker.Policy{Err: err}}}
}

func (c *Command) plain() *runapi.Command {
	plain := &runapi.Command{Dir: []byte(c.Dir), Env: make(map[string][]byte)}
	for _, arg := range c.Args {
		plain.Args = append(plain.Args, []byte(arg))
	}
	for name, text := range c.Env {
		plain.Env[name] = []byte(text)
	}
	return plain
}
