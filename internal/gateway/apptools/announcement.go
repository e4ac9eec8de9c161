// Package apptools brings the tools of apps from the nodes that serve them to all gateways.
//
// A node has one actor called [Name] for each pool with tools. Its only endpoint returns an announcement, which never
// changes: other tools get another actor. So a gateway watches that name, and asks each actor once. Registrars need to
// know nothing about this.
package apptools

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/gateway/mcptool"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// Name is the name of the actors that announce tools.
const Name = "mcp:tools"

// read is their endpoint.
const read = cluster.Func[value.JSON, value.JSON]("announcement")

// These constants limit one announcement.
const (
	maxBytes = 1 << 20
	// Limit (mcp): Tools of one app: {}, in {maxBytes bytes}. The app's node does not start.
	maxTools = 256
)

// An announcement has the tools of one pool. Readers ignore members that they do not know.
type announcement struct {
	Pool  string          `json:"pool"`
	Allow []string        `json:"allow,omitempty"` // that of the pool
	Tools map[string]tool `json:"tools"`
}

// A tool is what an announcement may say of a [mcptool.Tool]. It names no actor, and no command line.
type tool struct {
	Description string           `json:"description"`
	Title       string           `json:"title,omitempty"`
	Endpoint    string           `json:"endpoint"`
	Input       map[string]any   `json:"input,omitempty"`
	Output      map[string]any   `json:"output,omitempty"`
	Returns     string           `json:"returns,omitempty"`
	Timeout     time.Duration    `json:"timeout_ns,omitempty"`
	Detach      bool             `json:"detach,omitempty"`
	Priority    *int             `json:"priority,omitempty"`
	Group       string           `json:"group,omitempty"`
	Replace     bool             `json:"replace,omitempty"`
	LostAfter   runopt.LostAfter `json:"lost_after,omitempty"`
	Allow       []string         `json:"allow,omitempty"`
	ReadOnly    bool             `json:"read_only,omitempty"`
	Destructive *bool            `json:"destructive,omitempty"`
	Idempotent  bool             `json:"idempotent,omitempty"`
	OpenWorld   *bool            `json:"open_world,omitempty"`
}

// Encode returns the announcement of the tools of a pool, which the owners in allow may use. It returns an error unless
// gateways would offer all of them.
func Encode(pool string, allow []string, tools mcptool.Set) (value.JSON, error) {
	a := announcement{Pool: pool, Allow: allow, Tools: map[string]tool{}}
	for name, t := range tools {
		if !t.IsFunction() || t.ActorOf(name) != pool {
			return nil, fmt.Errorf("tools.%s: it is not a function of the pool %s", name, pool)
		}
		hints := t.Annotations
		a.Tools[name] = tool{
			Description: t.Description, Title: t.Title, Endpoint: t.Endpoint, Input: t.Input, Output: t.Output,
			Returns: t.Returns, Timeout: t.Timeout, Detach: t.Detach, Allow: t.Allow,
			Priority: t.Priority, Group: string(t.Group), Replace: t.Replace, LostAfter: t.LostAfter,
			ReadOnly: hints.ReadOnly, Destructive: hints.Destructive, Idempotent: hints.Idempotent, OpenWorld: hints.OpenWorld,
		}
	}
	text, err := json.Marshal(a)
	if err != nil {
		return nil, fmt.Errorf("tools of the pool %s: %w", pool, err)
	}
	_, err = decode(text)
	return text, err
}

// A version is an announcement that was checked. Several nodes may have the same.
type version struct {
	text  string
	pool  string
	tools mcptool.Set
}

// decode returns the valid tools in text, and an error for all that is not valid.
func decode(text []byte) (*version, error) {
	if len(text) > maxBytes {
		return new(version), fmt.Errorf("the tools of one pool take %d bytes, more than %d MiB", len(text), maxBytes>>20)
	}
	var a announcement
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	err := d.Decode(&a)
	if err == nil {
		err = identity.CheckName(a.Pool)
	}
	if err != nil {
		return new(version), fmt.Errorf("not an announcement of tools: %w", err)
	}
	if len(a.Tools) > maxTools {
		return new(version), fmt.Errorf("the pool %s has %d tools, more than %d", a.Pool, len(a.Tools), maxTools)
	}
	v := &version{text: string(text), pool: a.Pool, tools: mcptool.Set{}}
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(a.Tools)) {
		t := a.settingsOf(name)
		if err := t.CheckReferences(); err != nil {
			errs = append(errs, fmt.Errorf("tools.%s: %w", name, err))
		} else if err := (mcptool.Set{name: t}).Check(); err != nil {
			errs = append(errs, fmt.Errorf("tools.%w", err))
		} else {
			v.tools[name] = t
		}
	}
	return v, errors.Join(errs...)
}

// settingsOf returns the named tool as a gateway's settings would have it.
func (a *announcement) settingsOf(name string) mcptool.Tool {
	t := a.Tools[name]
	if len(t.Input) == 0 { // The default is the input of a program.
		t.Input = map[string]any{"properties": map[string]any{}}
	}
	return mcptool.Tool{
		Actor: a.Pool, ActorAllows: a.Allow,
		Description: t.Description, Title: t.Title, Endpoint: t.Endpoint, Input: t.Input, Output: t.Output,
		Returns: t.Returns, Timeout: t.Timeout, Detach: t.Detach, Allow: t.Allow,
		Priority: t.Priority, Group: mcptool.Word(t.Group), Replace: t.Replace, LostAfter: t.LostAfter,
		Annotations: mcptool.Annotations{ReadOnly: t.ReadOnly, Destructive: t.Destructive, Idempotent: t.Idempotent, OpenWorld: t.OpenWorld},
	}
}

// merge returns the tools of all versions, and describes the clashes between pools. The first version by pool and text
// decides about a name. So all gateways agree, in whichever order nodes have started.
func merge(versions []*version) (tools mcptool.Set, clashes []string) {
	tools = mcptool.Set{}
	for _, v := range slices.SortedFunc(slices.Values(versions), func(a, b *version) int {
		return cmp.Or(cmp.Compare(a.pool, b.pool), cmp.Compare(a.text, b.text))
	}) {
		for name, t := range v.tools {
			switch first, isTaken := tools[name]; {
			case !isTaken:
				tools[name] = t
			case first.Actor != t.Actor:
				clashes = append(clashes, fmt.Sprintf("%s of the pool %s: the pool %s has a tool of that name; rename one", name, t.Actor, first.Actor))
			}
		}
	}
	slices.Sort(clashes)
	return tools, slices.Compact(clashes)
}
