package main

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// These rely on the format that ruff gives a module.
var (
	// The parts of a module are its docstring, its imports, its imports for type checkers, and its code.
	moduleParts = regexp.MustCompile(`^"""(.+)"""\n` +
		`((?:\n|import [\w.]+\n|from [\w.]+ import (?:[\w, ]+|\([\w,\s]+\))\n)*)` +
		`(?:if TYPE_CHECKING:\n((?: +import .+\n)+))?` +
		`((?s).*)`)
	plainImport = regexp.MustCompile(`(?m)^import .+\n`)
	fromImport  = regexp.MustCompile(`(?m)^from (\S+) import (\([^)]+\)|.+)`)
	lateImport  = regexp.MustCompile(`(?m)^(?:import |from \S+ import | +from \.\w* import ).*`)
	definition  = regexp.MustCompile(`(?m)^(?:(?:class|def|async def) (\w+)|((?:\w+(?:, | = ))*\w+)(?:: | = ))`)
	identifier  = regexp.MustCompile(`\w+`)
)

// An assembly collects the imports and the code of modules.
type assembly struct {
	imports  []string            // Lines like "import os".
	from     map[string][]string // Imported names, by their module in the standard library.
	forTypes []string            // The lines below "if TYPE_CHECKING".
	owners   map[string]string   // The module that defines each name.
	sections []string
}

// add appends a module, unless sharing a namespace with the earlier ones would change its meaning.
func (a *assembly) add(module, source string) error {
	parts := moduleParts.FindStringSubmatch(source)
	if parts == nil {
		return errors.New("it must begin with a docstring of one line")
	}
	if err := a.addImports(parts[2]); err != nil {
		return err
	}
	a.forTypes = slices.AppendSeq(a.forTypes, strings.Lines(parts[3]))
	summary, code := parts[1], strings.TrimSpace(parts[4])
	if line := lateImport.FindString(code); line != "" {
		return fmt.Errorf("%q must stand at the top, without an alias or a comment", strings.TrimSpace(line))
	}
	for _, match := range definition.FindAllStringSubmatch(code, -1) {
		for _, name := range identifier.FindAllString(match[1]+match[2], -1) {
			if owner, ok := a.owners[name]; ok && owner != module {
				return fmt.Errorf("%s.py also defines %s", owner, name)
			}
			a.owners[name] = module
		}
	}
	a.sections = append(a.sections, fmt.Sprintf("\n\n# ---- %s.py: %s\n\n%s\n", module, summary, code))
	return nil
}

// addImports collects the imports from the standard library. It only checks those from our own modules.
func (a *assembly) addImports(text string) error {
	a.imports = append(a.imports, plainImport.FindAllString(text, -1)...)
	for _, match := range fromImport.FindAllStringSubmatch(text, -1) {
		module, isOurs := strings.CutPrefix(match[1], ".")
		for _, name := range identifier.FindAllString(match[2], -1) {
			switch {
			case name == "as":
				return fmt.Errorf("%q has an alias", match[0])
			case !isOurs:
				a.from[module] = append(a.from[module], name)
			case module == "" || a.owners[name] != module:
				return fmt.Errorf("%s is no earlier module that defines %s", match[1], name)
			}
		}
	}
	return nil
}

// text returns the merged imports and the code.
func (a *assembly) text() string {
	var lines []string
	for _, module := range slices.Sorted(maps.Keys(a.from)) { // __future__ comes first, as it must.
		lines = append(lines, fmt.Sprintf("from %s import %s\n", module, strings.Join(distinct(a.from[module]), ", ")))
	}
	lines = append(lines, distinct(a.imports)...)
	if len(a.forTypes) > 0 {
		lines = append(lines, "\nif TYPE_CHECKING:\n")
	}
	return strings.Join(slices.Concat(lines, distinct(a.forTypes), a.sections), "")
}

func distinct(texts []string) []string { return slices.Compact(slices.Sorted(slices.Values(texts))) }
