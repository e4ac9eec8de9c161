package mcptool

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/tandem-actors/tandem/internal/base/value"
	"github.com/tandem-actors/tandem/internal/job/pool"
)

// An Offer is a tool that is ready to be listed and called. Its Actor and Endpoint are set.
type Offer struct {
	Tool
	// Listed is what clients get.
	Listed *mcp.Tool

	input, output schema
	isServed      bool // An MCP server has described the tool, and checks arguments and results itself.
}

// Offer returns t, which has no From, as the tool of that name. The error begins with the key of the wrong setting.
func (t Tool) Offer(name string) (_ *Offer, err error) {
	t.Actor, t.Endpoint = t.ActorOf(name), t.endpoint()
	o := &Offer{Tool: t, Listed: &mcp.Tool{Name: name, Title: t.Title, Description: t.Description}}
	if a := t.Annotations; a != (Annotations{}) {
		// Clients of 2025-03-26 look for the title here.
		o.Listed.Annotations = &mcp.ToolAnnotations{
			Title: t.Title, ReadOnlyHint: a.ReadOnly, DestructiveHint: a.Destructive, IdempotentHint: a.Idempotent, OpenWorldHint: a.OpenWorld,
		}
	}
	if o.input, err = parseSchema(t.inputSchema()); err != nil {
		return nil, fmt.Errorf("input: not the JSON Schema of an object: %w", err)
	}
	if len(t.Output) > 0 {
		if o.output, err = parseSchema(t.Output); err != nil {
			return nil, fmt.Errorf("output: not the JSON Schema of an object: %w", err)
		}
		o.Listed.OutputSchema = plainProperties(o.output.tree())
	}
	if err := o.checkGroup(); err != nil {
		return nil, err
	}
	if err := o.checkWords(); err != nil {
		return nil, err
	}
	if err := o.list(o.input.tree()); err != nil {
		return nil, fmt.Errorf("input: %w", err)
	}
	return o, nil
}

// list completes o.Listed with the schema of the input.
func (o *Offer) list(input object) (err error) {
	if o.Detach { // The answer describes a run, and not its result.
		o.Listed.OutputSchema = nil
	}
	var note string
	o.Listed.InputSchema, note = publish(input)
	o.Listed.Description += note
	defer func() { // The SDK has further rules, and panics if one is broken.
		if p := recover(); p != nil {
			err = fmt.Errorf("%v", p)
		}
	}()
	mcp.NewServer(new(mcp.Implementation), nil).AddTool(o.Listed, nil)
	return nil
}

// Served returns the offers of t, which has From, for the tools that its server has listed. The errors name the tools
// that were asked for, but cannot be offered.
func (t Tool) Served(listed []json.RawMessage) (offers []*Offer, errs []error) {
	missing := slices.Clone(t.Only)
	for _, text := range listed {
		var theirs mcp.Tool
		err := json.Unmarshal(text, &theirs)
		if len(t.Only) > 0 && !slices.Contains(t.Only, theirs.Name) {
			continue
		}
		missing = slices.DeleteFunc(missing, func(name string) bool { return name == theirs.Name })
		o := &Offer{Tool: t, Listed: &theirs, isServed: true}
		o.Actor = t.From
		o.Endpoint = theirs.Name
		o.Returns = Content
		name := t.Prefix + notInName().ReplaceAllString(theirs.Name, "_")
		theirs.Name, theirs.Description = name[:min(len(name), maxName)], cmp.Or(theirs.Description, theirs.Title, theirs.Name)
		theirs.Meta = nil // It may refer to resources of the server, which the gateway does not offer.
		input, isObject := theirs.InputSchema.(object)
		if !isObject {
			input = object{}
		}
		o.input, _ = parseSchema(input) // It only tells which nulls to drop.
		if err == nil {
			err = o.list(input)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%q: %w", o.Endpoint, err))
			continue
		}
		offers = append(offers, o)
	}
	for _, name := range missing {
		errs = append(errs, fmt.Errorf("only: the server has no tool %q", name))
	}
	return offers, errs
}

// Argument returns the arguments of a call as the argument of the endpoint, or an error if they do not fit the tool.
// Missing arguments count as an empty object. If the endpoint may be a program, program is its argument, too.
func (o *Offer) Argument(text json.RawMessage) (arg value.JSON, program *pool.Run, err error) {
	if len(text) == 0 || string(text) == value.Null {
		text = json.RawMessage("{}")
	}
	if arg, err = value.ParseJSON(text); err != nil { // arg keeps all digits of its numbers.
		return nil, nil, err
	}
	if arg[0] != '{' {
		return nil, nil, errors.New("they are not an object")
	}
	switch arg, err = o.input.accept(arg); {
	case o.isServed:
		return arg, nil, nil
	case err != nil:
		return nil, nil, err
	case o.hasWords():
		if program, err = o.expand(arg); err == nil {
			arg, err = json.Marshal(program)
		}
		return arg, program, err
	}
	return arg, o.asProgram(arg), nil
}

// asProgram returns arg as the argument of a program, or nil if no program would take it.
func (o *Offer) asProgram(arg value.JSON) *pool.Run {
	for name := range o.input.properties() {
		if name != "args" && name != "stdin" {
			return nil
		}
	}
	run, err := pool.ParseRun([]byte(arg))
	if err != nil {
		return nil
	}
	return &run
}

// CheckOutput returns an error unless result fits [Tool.Output].
func (o *Offer) CheckOutput(result []byte) error { return o.output.validate(result) }
