package stored

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
)

// A Command is a request for a run with an id of the user's choice. Up to release 0.7.0, a command that had joined by NATS
// stored a hash of its own for that. It covers the words of the user, and neither the owner nor any option.
type Command struct {
	Actor, Endpoint string

	// Only a program has these.
	Args []string
	Env  map[string]string
	Dir  string

	// Only a function or a task has these. Value is the hash of what Argument means, and may be nil.
	Argument, Value []byte
}

// Hashes returns those of all command lines from which c may have come.
func (c Command) Hashes() (all [][sha256.Size]byte) {
	endpoints := []string{c.Endpoint}
	if c.Endpoint == "run" || c.Endpoint == c.Actor { // The user need not name these.
		endpoints = append(endpoints, "")
	}
	for _, endpoint := range endpoints {
		add := func(kind string, args []string, argument []byte) {
			all = append(all, sha256.Sum256(fmt.Appendf([]byte(kind), "%q %q %q %q %q %q", c.Actor, endpoint, args, argument, c.Env, c.Dir)))
		}
		add("", c.Args, c.Argument)
		if c.Value != nil {
			add("value ", c.Args, c.Value)
		}
		if args, ok := argsIn(c.Argument); ok {
			add("", args, nil)
		}
	}
	return all
}

// argsIn returns the words from which a command without --json makes argument, if there are such.
func argsIn(argument []byte) (args []string, ok bool) {
	var made struct{ Args []string }
	if json.Unmarshal(argument, &made) != nil {
		return nil, false
	}
	return made.Args, made.Args != nil || string(argument) == "null"
}
