// Package mcptool describes the tools that a gateway offers to MCP clients: their settings, who may use them, which
// arguments they take, and how much of their output a model gets. Package mcpserver serves and runs them.
package mcptool

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/tandem-actors/tandem/identity"
)

// A Set holds the tools that a gateway offers, by name.
type Set map[string]Tool

// A Tool is an endpoint as MCP clients see it. Only Description is required.
type Tool struct {
	// Description tells the model what the tool does, and when to use it.
	Description string `yaml:"description"`
	// Actor is the name of the actor or pool. If empty, it is the name of the tool.
	Actor string `yaml:"actor"`
	// Endpoint is the name of the endpoint; if empty, "run".
	Endpoint string `yaml:"endpoint"`
	// Input is the JSON Schema of the argument, which is an object. If empty, the tool takes args and
	// stdin, as the program of a pool does.
	Input map[string]any `yaml:"input"`
	// Timeout is how long the work may take. If zero, an hour, or a day with Detach.
	Timeout time.Duration `yaml:"timeout"`
	// Detach makes a call start a run and return its id, for the tools run_status and run_cancel.
	Detach bool `yaml:"detach"`
	// Allow lists the names of the tokens that see the tool and may use it. If empty, all tokens do.
	Allow []string `yaml:"allow" sep:","`

	// ActorAllows is the Allow list of the tool's actor, if this node knows it. The actor enforces the list itself; the
	// gateway only hides the tool.
	ActorAllows []string `yaml:"-"`
}

// A gateway adds these tools if one of its own has [Tool.Detach].
const (
	RunStatus = "run_status"
	RunCancel = "run_cancel"
)

// toolName matches the names that all common clients accept. MCP itself allows more.
var toolName = regexp.MustCompile(`^[A-Za-z0-9_-]{1,64}$`)

// Check returns an error for the first invalid tool. The error begins with the name of that tool.
func (all Set) Check() error {
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if err := all[name].check(name); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// check returns the first mistake in the settings of the tool with the given name.
func (t Tool) check(name string) (err error) {
	switch {
	case !toolName.MatchString(name):
		return errors.New("the name of a tool has 1 to 64 letters of English, digits, underscores and hyphens; actor: says what it runs")
	case name == RunStatus || name == RunCancel:
		return errors.New("the gateway has a tool of that name; choose another")
	case t.Description == "":
		return errors.New("description: missing; say what the tool does, because models choose tools by that")
	case t.Timeout < 0:
		return errors.New("timeout: negative; leave it out to use its default")
	}
	for _, owner := range t.Allow {
		if identity.CheckName(owner) != nil || strings.ContainsAny(owner, "/~") {
			return errors.New("allow: list names of tokens, like alice, without ~ or / and what follows them")
		}
	}
	// An empty Actor or Endpoint has a valid default. The tool's name, which is valid, stands in for it.
	if err := errors.Join(identity.CheckName(cmp.Or(t.Actor, name)), identity.CheckName(cmp.Or(t.Endpoint, name))); err != nil {
		return fmt.Errorf("actor, endpoint: %w", err)
	}
	schema, err := t.InputSchema()
	if err == nil {
		_, err = ParseSchema(schema)
	}
	if err != nil {
		return fmt.Errorf("input: not the JSON Schema of an object: %w", err)
	}
	defer func() { // The SDK has further rules, and panics if one is broken.
		if p := recover(); p != nil {
			err = fmt.Errorf("input: %v", p)
		}
	}()
	mcp.NewServer(new(mcp.Implementation), nil).AddTool(&mcp.Tool{Name: name, InputSchema: json.RawMessage(schema)}, nil)
	return nil
}

// Allows reports whether owner may use the named tool. RunStatus and RunCancel are allowed to every owner who may use a
// tool that starts runs.
func (all Set) Allows(owner, name string) bool {
	for other, t := range all {
		if (other == name || t.Detach && (name == RunStatus || name == RunCancel)) && t.allows(owner) {
			return true
		}
	}
	return false
}

// allows reports whether owner is on the lists of both the tool and its actor. An empty list allows every owner.
func (t Tool) allows(owner string) bool {
	has := func(names []string) bool { return len(names) == 0 || slices.Contains(names, owner) }
	return has(t.Allow) && has(t.ActorAllows)
}
