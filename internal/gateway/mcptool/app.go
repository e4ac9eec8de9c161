package mcptool

import (
	"errors"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// IsFunction reports whether t has only settings that fit a function, and none for programs or MCP servers.
func (t Tool) IsFunction() bool {
	return t.From == "" && !t.hasWords() && len(t.AllowDash)+len(t.Success) == 0
}

// ForApp returns t, whose schemas are made from the annotations of a function, without the rules that a gateway cannot
// apply. The function checks its arguments itself, so these rules still hold. They are patterns that package regexp
// lacks, such as that of a decimal number, and an Output that is not always an object.
func (t Tool) ForApp() Tool {
	t.Input = withoutForeignPatterns(t.Input)
	t.Output = withoutForeignPatterns(t.Output)
	if ref, ok := t.Output["$ref"].(string); ok { // A model that contains itself.
		if target, _ := follow(t.Output, ref).(object); target["type"] == "object" {
			delete(t.Output, "$ref")
			maps.Copy(t.Output, target)
		}
	}
	if t.Output["type"] != "object" {
		t.Output = nil
	}
	return t
}

// Keywords whose values are schemas or lists of schemas, and those whose values are schemas by name. The first ones of
// each kind apply to the same value as their parent, and the others to a part of it, or to none.
var (
	sameValue       = []string{"allOf", "anyOf", "oneOf", "not", "if", "then", "else"}
	sameValueByName = []string{"dependentSchemas", "dependencies"}
	nested          = slices.Concat(sameValue, []string{
		"items", "prefixItems", "additionalItems", "contains", "unevaluatedItems", "additionalProperties", "propertyNames", "unevaluatedProperties", "contentSchema",
	})
	nestedByName = slices.Concat(sameValueByName, []string{"properties", "patternProperties", "$defs", "definitions"})
)

// children returns the schemas that s has under the given keywords.
func children(s object, keywords, byName []string) (all []object) {
	var values []any
	for _, key := range keywords {
		list, _ := s[key].([]any)
		values = append(append(values, s[key]), list...)
	}
	for _, key := range byName {
		named, _ := s[key].(object)
		values = slices.AppendSeq(values, maps.Values(named))
	}
	for _, v := range values {
		if child, ok := v.(object); ok {
			all = append(all, child)
		}
	}
	return all
}

// walk calls visit for s and all schemas in it.
func walk(s object, visit func(object)) {
	visit(s)
	for _, child := range children(s, nested, nestedByName) {
		walk(child, visit)
	}
}

// clone returns a deep copy of a decoded value.
func clone(v any) any {
	switch v := v.(type) {
	case object:
		other := maps.Clone(v)
		for key := range other {
			other[key] = clone(other[key])
		}
		return other
	case []any:
		other := slices.Clone(v)
		for i := range other {
			other[i] = clone(other[i])
		}
		return other
	}
	return v
}

// withoutForeignPatterns returns a copy of root without the patterns that package regexp refuses.
func withoutForeignPatterns(root object) object {
	isForeign := func(pattern string) bool {
		_, err := regexp.Compile(pattern)
		return err != nil
	}
	root = clone(root).(object)
	walk(root, func(s object) {
		if pattern, ok := s["pattern"].(string); ok && isForeign(pattern) {
			delete(s, "pattern")
		}
		if byPattern, _ := s["patternProperties"].(object); slices.ContainsFunc(slices.Collect(maps.Keys(byPattern)), isForeign) {
			delete(s, "patternProperties")
			delete(s, "additionalProperties") // It would now apply to the keys that match, too.
		}
	})
	return root
}

// follow returns the part of root that ref points to, as in #/$defs/Photo, or nil.
func follow(root object, ref string) any {
	path, err := url.PathUnescape(ref)
	steps := strings.Split(path, "/")
	if err != nil || steps[0] != "#" {
		return nil
	}
	var v any = root
	for _, step := range steps[1:] {
		step = strings.ReplaceAll(strings.ReplaceAll(step, "~1", "/"), "~0", "~")
		members, _ := v.(object)
		list, _ := v.([]any)
		if i, err := strconv.Atoi(step); err == nil && i >= 0 && i < len(list) {
			v = list[i]
		} else {
			v = members[step]
		}
	}
	return v
}

// These constants limit a schema of an app, with its references expanded.
const (
	maxRules   = 10000 // how many schemas may apply to one value
	maxNesting = 32    // how deep they may be inside each other
	maxLevels  = 100   // how deep its JSON may be; parsing takes time for each level
)

// CheckReferences returns an error if the references in the schemas of t could keep a gateway from ever finishing the
// check of a value. A schema may contain itself only for a part of its value.
func (t Tool) CheckReferences() error {
	if err := checkReferences(t.Input); err != nil {
		return fmt.Errorf("input: %w", err)
	}
	if err := checkReferences(t.Output); err != nil {
		return fmt.Errorf("output: %w", err)
	}
	return nil
}

func checkReferences(root object) (err error) {
	if levelsOf(root) > maxLevels {
		return fmt.Errorf("it has more than %d levels", maxLevels)
	}
	c := ruleCounter{root: root, byRef: map[string]int{}}
	walk(root, func(s object) {
		for key := range s {
			// Package json matches keywords without regard to case, and these ones change what a reference means.
			isOther := func(keyword string) bool { return key != keyword && strings.EqualFold(key, keyword) }
			if key == "$id" || key == "$dynamicRef" || slices.ContainsFunc(referring, isOther) {
				err = fmt.Errorf("the keyword %.32q is not supported", key)
			}
		}
		if err == nil {
			_, err = c.count(s, 0)
		}
	})
	return err
}

// levelsOf returns how deep a decoded value is.
func levelsOf(v any) (levels int) {
	parts, _ := v.([]any)
	if members, ok := v.(object); ok {
		parts = slices.Collect(maps.Values(members))
	}
	for _, part := range parts {
		levels = max(levels, levelsOf(part))
	}
	return levels + 1
}

// referring lists the keywords that can lead to a reference.
var referring = slices.Concat(nested, nestedByName, []string{"$id", "$ref", "$dynamicRef"})

// A ruleCounter counts the schemas that apply to one value.
type ruleCounter struct {
	root  object
	byRef map[string]int // the counts of the references that were followed
}

// count returns how many schemas apply to a value of s, which is depth levels inside another schema for that value.
func (c ruleCounter) count(s object, depth int) (int, error) {
	if depth > maxNesting {
		return 0, errors.New("a schema refers to itself, or its alternatives are nested too deeply")
	}
	total := 1
	if ref, ok := s["$ref"].(string); ok {
		if c.byRef[ref] == 0 {
			target := follow(c.root, ref)
			if target == nil {
				return 0, fmt.Errorf("$ref %.100q is not a path within the schema, like #/$defs/Photo", ref)
			}
			schema, _ := target.(object) // true and false have no parts.
			n, err := c.count(schema, depth+1)
			if err != nil {
				return 0, err
			}
			c.byRef[ref] = n
		}
		total += c.byRef[ref]
	}
	for _, child := range children(s, sameValue, sameValueByName) {
		n, err := c.count(child, depth+1)
		if err != nil {
			return 0, err
		}
		total += n
	}
	if total > maxRules {
		return 0, fmt.Errorf("more than %d schemas apply to one value", maxRules)
	}
	return total, nil
}
