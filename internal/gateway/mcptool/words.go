package mcptool

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/tandem-actors/tandem/internal/base/lazy"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/internal/job/pool"
)

// A Word is one element of a command line. {name} in it stands for the value of that argument, and {{name}} for the
// text {name}. A value is never split, and no shell sees it.
type Word string

// A Group is a row of words that are passed together. It is left out if its arguments are missing, and repeated for
// each item of a list. A word that is only the name of a boolean is not passed, but decides whether its group is.
type Group []Word

// Args are the groups of a command line.
type Args []Group

// placeholder matches {{name}} and {name}. Other braces, as in the programs of awk and jq, are text.
//
// It is compiled at its first use, because its classes of Unicode would slow the start of every command.
var placeholder = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`\{(\{[\pL_][\pL\pN_.-]*\}|[\pL_][\pL\pN_.-]*)\}`)
})

// UnmarshalYAML decodes a word as it is written. It also takes {name} without quotes, which YAML reads as a mapping.
func (w *Word) UnmarshalYAML(decode func(any) error) error {
	if decode((*string)(w)) == nil {
		return nil
	}
	var mapping object
	if decode(&mapping) == nil && len(mapping) == 1 {
		for name, v := range mapping {
			*w = Word("{" + name + "}")
			if v == nil {
				return nil
			}
		}
	}
	return errors.New(`give a text in quotes, like "{name}"`)
}

// UnmarshalYAML decodes a word, or a list of words.
func (g *Group) UnmarshalYAML(decode func(any) error) error {
	words := []*Word{nil}
	if decode(&words[0]) != nil && decode(&words) != nil || slices.Contains(words, nil) {
		return errArgs
	}
	for _, w := range words {
		*g = append(*g, *w)
	}
	return nil
}

// UnmarshalYAML decodes a list of groups.
func (a *Args) UnmarshalYAML(decode func(any) error) error {
	if decode((*[]Group)(a)) != nil || slices.ContainsFunc(*a, func(g Group) bool { return len(g) == 0 }) {
		return errArgs
	}
	return nil
}

var errArgs = errors.New(`give a list of words and of lists of words, like [-n, [--max-count, "{max}"], "--", "{pattern}"]`)

// names returns the names of the arguments in g, sorted and each once.
func (g Group) names() (names []string) {
	for _, w := range g {
		for _, match := range placeholder().FindAllStringSubmatch(string(w), -1) {
			if name := match[1]; name[0] != '{' {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// hasWords reports whether the arguments of a call become a command line.
func (t Tool) hasWords() bool { return t.Args != nil || t.Stdin != "" }

// names returns the names of the arguments that Args, Stdin and Group use.
func (t Tool) names() []string { return append(slices.Concat(t.Args...), t.Stdin, t.Group).names() }

// checkWords returns an error unless the words of p and its input fit each other.
func (p *Prepared) checkWords() error {
	properties, used := p.input.properties(), p.names()
	for _, name := range used {
		if properties[name] == nil {
			return fmt.Errorf("args, stdin: input has no property %q; add it there, or write {{%s}} for the text {%[2]s}", name, name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(properties)) {
		if p.hasWords() && !slices.Contains(used, name) {
			return fmt.Errorf(`input: the program would never get %q; write "{%s}" in args or stdin`, name, name)
		}
	}
	for _, name := range p.AllowDash {
		if !slices.Contains(used, name) {
			return fmt.Errorf("allow_dash: args has no {%s}", name)
		}
	}
	for _, g := range p.Args {
		lists := slices.DeleteFunc(g.names(), func(name string) bool { return !hasType(properties[name], "array") })
		switch name := g[0].only(); {
		case len(g) == 1 && hasType(properties[name], "boolean"):
			return fmt.Errorf(`args: {%s} is a boolean; write [--flag, "{%[1]s}"] for a flag, or "--flag={%[1]s}" for true or false`, name)
		case len(lists) > 1:
			return fmt.Errorf("args: {%s} and {%s} are both lists; give each a group of its own", lists[0], lists[1])
		case len(lists) == 1 && slices.Contains(g, "--"):
			return fmt.Errorf(`args: "--" would be repeated for each item of {%s}; put it before the group`, lists[0])
		}
	}
	return nil
}

// only returns the name of the argument if w is nothing else, and otherwise "".
func (w Word) only() string {
	if names := (Group{w}).names(); len(names) == 1 && string(w) == "{"+names[0]+"}" {
		return names[0]
	}
	return ""
}

// fill returns w with values in place of the names.
func (w Word) fill(values object) string {
	return placeholder().ReplaceAllStringFunc(string(w), func(match string) string {
		name := match[1 : len(match)-1]
		if name[0] == '{' {
			return name
		}
		return textOf(values[name])
	})
}

// textOf returns a string as it is, a number without an exponent, and any other value as JSON.
func textOf(v any) string {
	switch v := v.(type) {
	case string:
		return v
	case json.Number: // JSON Schema takes 3.0 for an integer, but programs do not.
		if f, err := v.Float64(); err == nil && strings.ContainsAny(string(v), ".eE") {
			return strconv.FormatFloat(f, 'f', -1, 64)
		}
	}
	var text strings.Builder
	e := json.NewEncoder(&text)
	e.SetEscapeHTML(false)
	_ = e.Encode(v) // It was decoded from JSON.
	return strings.TrimSuffix(text.String(), "\n")
}

// maxCommand limits the bytes of a command line while it is built. Linux usually allows 2 MiB.
const maxCommand = 8 << 20

// valuesOf returns the arguments in arg, and the defaults of those that are missing.
func (p *Prepared) valuesOf(arg value.JSON) object {
	values := object{}
	maps.Copy(values, decodeObject(arg))
	for name, property := range p.input.properties() {
		if values[name] == nil && property.Default != nil {
			values[name] = decodeObject(fmt.Appendf(nil, `{"v": %s}`, property.Default))["v"]
		}
	}
	return values
}

// expand returns the command line and the standard input for arguments that fit the schema of p.
func (p *Prepared) expand(arg value.JSON) (*pool.Run, error) {
	values := p.valuesOf(arg)
	var run pool.Run
	size, takesOptions := 0, true
	for _, g := range p.Args {
		err := g.repeat(values, func(values object) error {
			for _, w := range g {
				if _, isSwitch := values[w.only()].(bool); isSwitch && len(g) > 1 {
					continue
				}
				text := w.fill(values)
				if err := p.checkElement(w, text, values, takesOptions); err != nil {
					return err
				}
				if size += len(text) + 1; size > maxCommand {
					return errors.New("they are too long for a command line")
				}
				run.Args, takesOptions = append(run.Args, text), takesOptions && w != "--"
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	var err error
	run.Stdin, err = p.Stdin.asInput(values)
	return &run, err
}

// asInput returns w as the standard input of a program. A list becomes one line for each item.
func (w Word) asInput(values object) (string, error) {
	var input strings.Builder
	end := ""
	if slices.ContainsFunc(Group{w}.names(), func(name string) bool { _, isList := values[name].([]any); return isList }) {
		end = "\n"
	}
	err := Group{w}.repeat(values, func(values object) error {
		if input.Len() > maxCommand { // Other values in w are repeated with each item.
			return errors.New("the list is too long; send one string instead")
		}
		input.WriteString(w.fill(values) + end)
		return nil
	})
	return input.String(), err
}

// repeat calls f as often as g is passed, each time with the values of its names.
func (g Group) repeat(all object, f func(values object) error) error {
	values, list := object{}, ""
	var missing []string
	for _, name := range g.names() {
		switch v := all[name].(type) {
		case nil:
			missing = append(missing, name)
			continue
		case bool:
			if !v && len(g) > 1 && slices.Contains(g, Word("{"+name+"}")) {
				return nil
			}
		case []any:
			list = name
		}
		values[name] = all[name]
	}
	switch {
	case len(missing) > 0 && len(values) > 0: // Leaving the group out would ignore the arguments that were given.
		return fmt.Errorf("%q needs %q, too", slices.Sorted(maps.Keys(values))[0], missing[0])
	case len(missing) > 0:
		return nil
	case list == "":
		return f(values)
	}
	for _, values[list] = range all[list].([]any) {
		if err := f(values); err != nil {
			return err
		}
	}
	return nil
}

// shortOption matches an option like -e, which takes the next element if its own value is empty.
var shortOption = lazy.Regexp(`^-\w$`)

// checkElement returns an error if a program cannot get text, which was made from w, or might take a value in it for an
// option. takesOptions is false after "--".
func (p *Prepared) checkElement(w Word, text string, values object, takesOptions bool) error {
	for _, name := range (Group{w}).names() {
		v := textOf(values[name])
		if strings.ContainsRune(v, 0) {
			return fmt.Errorf("%q has a zero byte, which a command line cannot have", name)
		}
		if !takesOptions || slices.Contains(p.AllowDash, name) || p.isListed(name) {
			continue
		}
		becameOption := w[0] != '-' && strings.HasPrefix(text, "-")
		switch {
		case becameOption && (v == "" || v[0] == '-'):
			return fmt.Errorf("%q must not make an argument begin with a dash, because the program could take %.64q for an option; "+
				`write a path like ./-name, or ask the operator to put "--" before it or to list it in allow_dash`, name, text)
		case v == "" && shortOption().MatchString(text):
			return fmt.Errorf("%q must not be empty, because the option %s would take the next argument instead", name, text)
		}
	}
	return nil
}

// isListed reports whether the schema lists all values of the named argument, so that the operator has chosen them.
func (p *Prepared) isListed(name string) bool {
	s := p.input.resolved.Schema().Properties[name]
	if s == nil {
		return false
	}
	if s.Items != nil && s.Type == "array" && len(s.PrefixItems) == 0 {
		s = s.Items
	}
	return len(s.Enum) > 0 || s.Const != nil
}
