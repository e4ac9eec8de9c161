package mcptool

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/job/pool"
)

// A Prepared tool is ready to be listed and called. Its Actor and Endpoint are set.
type Prepared struct {
	Tool
	// Listed is what clients get.
	Listed *mcp.Tool

	input, output schema
	isServed      bool // An MCP server has described the tool, and checks arguments and results itself.
}

// Prepare returns t, which has no From, as the tool of that name. The error begins with the key of the wrong setting.
func (t Tool) Prepare(name string) (_ *Prepared, err error) {
	t.Actor, t.Endpoint = t.ActorOf(name), t.endpoint()
	p := &Prepared{Tool: t, Listed: &mcp.Tool{Name: name, Title: t.Title, Description: t.Description}}
	if a := t.Annotations; a != (Annotations{}) {
		// Clients of 2025-03-26 look for the title here.
		p.Listed.Annotations = &mcp.ToolAnnotations{
			Title: t.Title, ReadOnlyHint: a.ReadOnly, DestructiveHint: a.Destructive, IdempotentHint: a.Idempotent, OpenWorldHint: a.OpenWorld,
		}
	}
	if p.input, err = parseSchema(t.inputSchema()); err != nil {
		return nil, fmt.Errorf("input: not the JSON Schema of an object: %w", err)
	}
	if len(t.Output) > 0 {
		if p.output, err = parseSchema(t.Output); err != nil {
			return nil, fmt.Errorf("output: not the JSON Schema of an object: %w", err)
		}
		p.Listed.OutputSchema = plainProperties(p.output.tree())
	}
	if err := p.checkGroup(); err != nil {
		return nil, err
	}
	if err := p.checkWords(); err != nil {
		return nil, err
	}
	if err := p.list(p.input.tree()); err != nil {
		return nil, fmt.Errorf("input: %w", err)
	}
	return p, nil
}

// list completes p.Listed with the schema of the input.
func (p *Prepared) list(input object) (err error) {
	if p.Detach { // The answer describes a run, and not its result.
		p.Listed.OutputSchema = nil
	}
	var note string
	p.Listed.InputSchema, note = publish(input)
	p.Listed.Description += note
	defer func() { // The SDK has further rules, and panics if one is broken.
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%v", cause)
		}
	}()
	mcp.NewServer(new(mcp.Implementation), nil).AddTool(p.Listed, nil)
	return nil
}

// Served prepares the tools that the MCP server t.From has listed. The errors name the tools
// that were asked for, but cannot be offered.
func (t Tool) Served(listed []json.RawMessage) (served []*Prepared, errs []error) {
	missing := slices.Clone(t.Only)
	for _, text := range listed {
		var theirs mcp.Tool
		err := json.Unmarshal(text, &theirs)
		if len(t.Only) > 0 && !slices.Contains(t.Only, theirs.Name) {
			continue
		}
		missing = slices.DeleteFunc(missing, func(name string) bool { return name == theirs.Name })
		p := &Prepared{Tool: t, Listed: &theirs, isServed: true}
		p.Actor = t.From
		p.Endpoint = theirs.Name
		p.Returns = Content
		name := t.Prefix + notInName().ReplaceAllString(theirs.Name, "_")
		theirs.Name, theirs.Description = name[:min(len(name), maxName)], cmp.Or(theirs.Description, theirs.Title, theirs.Name)
		theirs.Meta = nil // It may refer to resources of the server, which the gateway does not offer.
		input, isObject := theirs.InputSchema.(object)
		if !isObject {
			input = object{}
		}
		p.input, _ = parseSchema(input) // It only tells which nulls to drop.
		if err == nil {
			err = p.list(input)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%q: %w", p.Endpoint, err))
			continue
		}
		served = append(served, p)
	}
	for _, name := range missing {
		errs = append(errs, fmt.Errorf("only: the server has no tool %q", name))
	}
	return served, errs
}

// Argument returns the arguments of a call as the argument of the endpoint, or an error if they do not fit the tool.
// Missing arguments count as an empty object. If the endpoint may be a program, program is its argument, too.
func (p *Prepared) Argument(text json.RawMessage) (arg value.JSON, program *pool.Run, err error) {
	if len(text) == 0 || string(text) == value.Null {
		text = json.RawMessage("{}")
	}
	if arg, err = value.ParseJSON(text); err != nil { // arg keeps all digits of its numbers.
		return nil, nil, err
	}
	if arg[0] != '{' {
		return nil, nil, errors.New("they are not an object")
	}
	switch arg, err = p.input.accept(arg); {
	case p.isServed:
		return arg, nil, nil
	case err != nil:
		return nil, nil, err
	case p.hasWords():
		if program, err = p.expand(arg); err == nil {
			arg, err = json.Marshal(program)
		}
		return arg, program, err
	}
	return arg, p.asProgram(arg), nil
}

// asProgram returns arg as the argument of a program, or nil if no program would take it.
func (p *Prepared) asProgram(arg value.JSON) *pool.Run {
	for name := range p.input.properties() {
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
func (p *Prepared) CheckOutput(result []byte) error { return p.output.validate(result) }
