package node

import (
	"maps"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/builtin/echo"
	"github.com/tandem-actors/tandem/builtin/search"
	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/node/runner"
)

// actors holds the actors that are built into this binary.
var actors = map[string]func() cluster.Endpoint{
	echo.Name:   echo.Endpoint,
	search.Name: search.Endpoint,
}

// builtInNames returns the sorted names of the built-in actors.
func builtInNames() []string { return slices.Sorted(maps.Keys(actors)) }

// builtInActors returns the built-in actors with these names, or a usage error.
func builtInActors(names []string) (all []runner.Actor, err error) {
	for _, name := range names {
		if actors[name] == nil {
			return nil, cli.Errorf(cli.Usage, "built-in actors are "+strings.Join(builtInNames(), " and "), "--actor %q: no such actor", name)
		}
		all = append(all, runner.Actor{Name: name, Endpoints: []cluster.Endpoint{actors[name]()}})
	}
	return all, nil
}
