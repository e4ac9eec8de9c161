package mcptool

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/google/jsonschema-go/jsonschema"

	"github.com/tandem-actors/tandem/internal/job/pool"
)

// Warnings returns the reasons why calls of tools would fail, each beginning with the name of its tool. all has passed
// Check, and pools are those of the same settings file. The reasons are no errors, because another node may have a
// different pool of the same name.
func (all Set) Warnings(pools map[string]pool.Config) (warnings []string) {
	for _, name := range slices.Sorted(maps.Keys(all)) {
		t := all[name]
		warn := func(format string, args ...any) { warnings = append(warnings, name+": "+fmt.Sprintf(format, args...)) }
		cfg, isKnown := pools[t.ActorOf(name)]
		isShared := func(owner string) bool { return slices.Contains(cfg.Allow, owner) }
		if len(t.Allow) > 0 && len(cfg.Allow) > 0 && !slices.ContainsFunc(t.Allow, isShared) {
			warn("nobody may call it, because its allow and that of the pool %s have no name in common", t.ActorOf(name))
		}
		if t.From != "" {
			if isKnown && cfg.Protocol != pool.MCP {
				warn("from: the pool %s has no tools to offer, because its protocol is not %s", t.From, pool.MCP)
			}
			continue
		}
		p, _ := t.Prepare(name) // Check has ruled out an error.
		p.input.warn("input", warn)
		p.output.warn("output", warn)
		if isKnown {
			p.warnOfPool(cfg, warn)
		}
	}
	return warnings
}

// warn reports the contradictions in s, which is the setting of that key.
func (s schema) warn(key string, warn func(format string, args ...any)) {
	if s.resolved == nil {
		return
	}
	root := s.resolved.Schema()
	if s.tree()["additionalProperties"] == false && len(root.PatternProperties) == 0 {
		for _, name := range slices.Concat(root.Required, slices.Sorted(maps.Keys(s.properties()))) {
			if root.Properties[name] == nil {
				warn("%s: %q is always refused; list it under properties", key, name)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(root.Properties)) {
		if why := contradiction(root.Properties[name]); why != "" {
			warn("%s: no value of %q fits, because %s", key, name, why)
		}
	}
}

// contradiction returns why no value fits s, or "" if it finds no reason.
func contradiction(s *jsonschema.Schema) string {
	if isAbove(s.Minimum, s.Maximum) || isAbove(s.MinLength, s.MaxLength) || isAbove(s.MinItems, s.MaxItems) {
		return "its minimum is above its maximum"
	}
	typed, err := (&jsonschema.Schema{Type: s.Type, Types: s.Types}).Resolve(nil)
	if err == nil && s.Enum != nil && !slices.ContainsFunc(s.Enum, func(v any) bool { return typed.Validate(v) == nil }) {
		return "its enum has no value of its type"
	}
	return ""
}

func isAbove[T cmp.Ordered](low, high *T) bool { return low != nil && high != nil && *low > *high }

// warnOfPool reports where p does not fit its pool, whose settings are cfg.
func (p *Prepared) warnOfPool(cfg pool.Config, warn func(format string, args ...any)) {
	var endpoints []string // Workers and MCP servers declare theirs when they start.
	switch cfg.Protocol {
	case pool.HTTP:
		endpoints = slices.Concat(slices.Sorted(maps.Keys(cfg.HTTP.Calls)), slices.Sorted(maps.Keys(cfg.HTTP.Streams)))
	case pool.Lines:
		if endpoints = cfg.Endpoints; len(endpoints) == 0 {
			endpoints = []string{"run"}
		}
		if !p.hasWords() {
			p.warnOfProgram(warn)
		}
	case pool.MCP:
		if p.Returns != Content {
			warn("the pool %s is an MCP server; offer its tools with from: %[1]s", p.Actor)
		}
	}
	if len(endpoints) > 0 && !slices.Contains(endpoints, p.Endpoint) {
		warn("endpoint: the pool %s has no endpoint %q; it has %s", p.Actor, p.Endpoint, strings.Join(endpoints, ", "))
	}
	if cfg.Protocol != pool.Lines && (p.hasWords() || len(p.Success) > 0) {
		warn("args, stdin, success: these are for programs, but the protocol of the pool %s is not %s", p.Actor, pool.Lines)
	}
}

// warnOfProgram reports the arguments that a program cannot take as they are.
func (p *Prepared) warnOfProgram(warn func(format string, args ...any)) {
	properties := p.input.properties()
	excludes := func(s *jsonschema.Schema, name string) bool { return len(typesOf(s)) > 0 && !hasType(s, name) }
	excludesStringList := func(s *jsonschema.Schema) bool { return excludes(s, "array") || excludes(s.Items, "string") }
	names := slices.Concat(slices.Collect(maps.Keys(properties)), p.input.resolved.Schema().Required)
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		switch s := properties[name]; {
		case name != "args" && name != "stdin":
			warn(`input: a program takes only args and stdin, so calls with %q fail; put it on the command line with args: ["{%[1]s}"]`, name)
		case name == "stdin" && excludes(s, "string"):
			warn(`input: a program takes stdin only as a string; change its type, or convert it with stdin: "{stdin}"`)
		case name == "args" && s != nil && excludesStringList(s):
			warn(`input: a program takes args only as a list of strings; change its type, or convert it with args: ["{args}"]`)
		}
	}
}
