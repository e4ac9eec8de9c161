// Package mcptool describes the tools that a gateway offers to MCP clients: their settings, who may use them, which
// arguments they take, and how these become a command line. Package mcpserver serves and runs them.
package mcptool

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/lazy"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// A Set holds the tools that a gateway offers, by name.
type Set map[string]Tool

// A Tool is an endpoint as MCP clients see it. Only Description is required. With From, it stands for the tools of an
// MCP server instead.
//
// docs/settings.md shows the first paragraph of each setting's comment, so that is written for users.
type Tool struct {
	// Description tells the model what the tool does, and when to use it.
	Description string `yaml:"description"`
	// Title is the name that clients show to people.
	Title string `yaml:"title"`
	// Annotations has hints by which clients decide when to ask their user. Nothing enforces them.
	Annotations Annotations `yaml:"annotations"`
	// Actor is the name of the actor or pool. Default: the name of the tool.
	Actor string `yaml:"actor"`
	// Endpoint is the name of its endpoint. Default: `run`.
	Endpoint string `yaml:"endpoint"`
	// Input is the JSON Schema of the argument, which is an object. Calls that do not fit are refused, and so are keys
	// that `properties` does not list. Default: a string for each name in [Tool.Args] and [Tool.Stdin]; without these,
	// `args` and `stdin` as programs take them.
	Input map[string]any `yaml:"input"`

	// Args has words that are added to the command of a program, with the arguments of the call in place of their
	// names.
	Args Args `yaml:"args"`
	// Stdin is the standard input of the program, in the same way.
	Stdin Word `yaml:"stdin"`
	// AllowDash lists the arguments whose values may begin with a dash where the program could take them for options.
	AllowDash []string `yaml:"allow_dash" sep:","`
	// Success lists the exit statuses that mean success. Default: `[0]`.
	Success []int `yaml:"success" sep:","`

	// Output is the JSON Schema of the result, which is then an object. A program prints it as JSON.
	Output map[string]any `yaml:"output"`
	// Returns is `image` or `content`, if the result must be that.
	Returns string `yaml:"returns"`

	// From is the name of a pool with the protocol `mcp`, whose tools are offered in place of this one.
	From string `yaml:"from"`
	// Only lists which tools of that pool are offered. Default: all.
	Only []string `yaml:"only" sep:","`
	// Prefix is put before the names of that pool's tools.
	Prefix string `yaml:"prefix"`

	// Timeout is how long the work may take. Default: 1h; with [Tool.Detach], 24h.
	Timeout time.Duration `yaml:"timeout"`
	// Detach makes a call start a run and return its id, for the tools `run_status` and `run_cancel`.
	Detach bool `yaml:"detach"`
	// Priority makes a call queue its run, and needs [Tool.Detach]. Of the queued runs of one owner, those with a
	// higher one begin first.
	Priority *int `yaml:"priority"`
	// Group makes a call queue its run, and needs [Tool.Detach]. Of the runs of one owner with this text, one works at
	// a time. It has the arguments of the call in place of their names.
	Group Word `yaml:"group"`
	// Replace makes a call cancel the older runs of its group.
	Replace bool `yaml:"replace"`
	// AtMostOnce keeps a run that [Tool.Priority] or [Tool.Group] has queued from starting again after a drain or a crash.
	AtMostOnce bool `yaml:"at_most_once"`
	// LostAfter is the lease of the run of a call, like 5m or never, and needs [Tool.Detach]. Default: that of its
	// function or machine.
	LostAfter runopt.LostAfter `yaml:"lost_after"`
	// Allow lists the names of the tokens that see the tool and may call it. Default: all.
	Allow []string `yaml:"allow" sep:","`

	// ActorAllows is the Allow list of the tool's actor, if this node knows it. The actor enforces the list itself; the
	// gateway only hides the tool.
	ActorAllows []string `yaml:"-"`
}

// Annotations are hints for clients, which may ask their user before a call. Nothing enforces them.
type Annotations struct {
	// ReadOnly says that a call changes nothing.
	ReadOnly bool `yaml:"read_only"`
	// Destructive says that a call may delete or overwrite. Default: clients assume that.
	Destructive *bool `yaml:"destructive"`
	// Idempotent says that a second call with the same arguments changes nothing more.
	Idempotent bool `yaml:"idempotent"`
	// OpenWorld says that a call may reach other systems. Default: clients assume that.
	OpenWorld *bool `yaml:"open_world"`
}

// These are the values of [Tool.Returns].
const (
	Image   = "image"   // the bytes of an image
	Content = "content" // a result in the form of MCP, like {"content": [{"type": "text", "text": "a"}]}
)

// A gateway adds these tools if one of its own has [Tool.Detach]. A tool in the settings may take the place of RunList,
// because that is also a natural name for a tool of the user.
const (
	RunStatus = "run_status"
	RunCancel = "run_cancel"
	RunList   = "run_list"
)

// maxName is the length of the longest name that all common clients accept.
const maxName = 64

// notInName matches the characters that some clients refuse in a name. MCP itself allows more.
var notInName = lazy.Regexp(`[^A-Za-z0-9_-]`)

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
func (t Tool) check(name string) error {
	switch {
	case name == "" || len(name) > maxName || notInName().MatchString(name):
		return errors.New("the name of a tool has 1 to 64 letters of English, digits, underscores and hyphens; actor: says what it runs")
	case name == RunStatus || name == RunCancel:
		return errors.New("the gateway has a tool of that name; choose another")
	case t.Timeout < 0:
		return errors.New("timeout: negative; leave it out to use its default")
	}
	if err := t.checkOrder(); err != nil {
		return err
	}
	for _, owner := range t.Allow {
		if identity.CheckName(owner) != nil || strings.ContainsAny(owner, "/~") {
			return errors.New("allow: list names of tokens, like alice, without ~ or / and what follows them")
		}
	}
	switch {
	case t.From != "":
		return t.checkFrom()
	case len(t.Only) > 0 || t.Prefix != "":
		return errors.New("only, prefix: these choose and name the tools of an MCP server; name its pool with from: POOL")
	case t.Description == "":
		return errors.New("description: missing; say what the tool does, because models choose tools by that")
	case t.Returns != "" && t.Returns != Image && t.Returns != Content:
		return fmt.Errorf("returns: %q is unknown; use %s or %s, or leave it out for text", t.Returns, Image, Content)
	case t.Returns == Image && len(t.Output) > 0:
		return errors.New("output: an image has no schema; leave out output or returns")
	case slices.ContainsFunc(t.Success, func(status int) bool { return status < 0 || status > 255 }):
		return errors.New("success: list exit statuses from 0 to 255, like [0, 1]")
	}
	if err := errors.Join(identity.CheckName(t.ActorOf(name)), identity.CheckName(t.endpoint())); err != nil {
		return fmt.Errorf("actor, endpoint: %w", err)
	}
	_, err := t.Prepare(name)
	return err
}

// checkFrom returns the first mistake in the settings of a Tool with From.
func (t Tool) checkFrom() error {
	allowed := Tool{
		From: t.From, Only: t.Only, Prefix: t.Prefix, Timeout: t.Timeout, Allow: t.Allow, ActorAllows: t.ActorAllows,
		Detach: t.Detach, Priority: t.Priority, Group: t.Group, Replace: t.Replace, LostAfter: t.LostAfter, AtMostOnce: t.AtMostOnce,
	}
	switch err := identity.CheckName(t.From); {
	case err != nil:
		return fmt.Errorf("from: %w", err)
	case !reflect.DeepEqual(t, allowed):
		return errors.New("from: the server describes its tools itself; beside from, set nothing but only, prefix, timeout, detach, priority, group, replace, at_most_once, lost_after and allow")
	case len(t.Prefix) > maxName/2 || notInName().MatchString(t.Prefix):
		return errors.New("prefix: give up to 32 letters of English, digits, underscores and hyphens")
	}
	return nil
}

// ActorOf returns the name of the actor that does the work of t, if t has that name.
func (t Tool) ActorOf(name string) string { return cmp.Or(t.From, t.Actor, name) }

func (t Tool) endpoint() string { return cmp.Or(t.Endpoint, "run") }

// IsSuccess reports whether a program that exits with that status has succeeded.
func (t Tool) IsSuccess(status int) bool {
	return slices.Contains(t.Success, status) || len(t.Success) == 0 && status == 0
}

// NeedsWhole reports whether the answer is made from all that a program prints, and not from a shortened text.
func (t Tool) NeedsWhole() bool { return t.Returns != "" || len(t.Output) > 0 }

// Allows reports whether owner is on the lists of both the tool and its actor. An empty list allows every owner.
func (t Tool) Allows(owner string) bool {
	has := func(names []string) bool { return len(names) == 0 || slices.Contains(names, owner) }
	return has(t.Allow) && has(t.ActorAllows)
}

// AllowsRuns reports whether owner may use a tool that starts runs.
func (all Set) AllowsRuns(owner string) bool {
	for _, t := range all {
		if t.Detach && t.Allows(owner) {
			return true
		}
	}
	return false
}
