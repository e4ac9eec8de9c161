package main

import (
	_ "embed" // for the scenarios
	"fmt"
	"regexp"
	"slices"
	"strings"
)

//go:embed scenarios.txt
var scenarioText string

// A scenario is one line of scenarios.txt.
type scenario struct {
	id    string // like "B-01"
	title string
	na    string // why it is not applicable; empty if it is
}

// scenarioLine allows titles that leave room for the tests in a row.
var scenarioLine = regexp.MustCompile(`^([A-Z]-\d\d) \| ([^|]{1,60})(?: \| n/a: ([^|]+))?$`)

// parseScenarios parses lines of the form "ID | title [| n/a: reason]"; blank
// lines and lines that start with # are comments.
func parseScenarios(text string) ([]scenario, error) {
	var all []scenario
	for i, line := range strings.Split(text, "\n") {
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		m := scenarioLine.FindStringSubmatch(line)
		if m == nil {
			return nil, fmt.Errorf("scenarios: line %d: %q: want ID | title [| n/a: reason]", i+1, line)
		}
		if slices.ContainsFunc(all, func(s scenario) bool { return s.id == m[1] }) {
			return nil, fmt.Errorf("scenarios: line %d: %s is there twice", i+1, m[1])
		}
		all = append(all, scenario{id: m[1], title: m[2], na: m[3]})
	}
	return all, nil
}

// idInName matches a scenario ID in a test name. It excludes R, S and W, because test names also carry numbered rules:
// R of package context, S of the history's store, and W of package run.
var idInName = regexp.MustCompile(`^[A-QT-VX-Z]\d\d$`)

// idsIn returns the scenario IDs in the name of a test and its parents. An ID is a letter and two digits, after an
// underscore and before another underscore or the end. label is the name up to the last subtest with an ID, so that
// variants of one test share it.
func idsIn(test string) (ids []string, label string) {
	elems := strings.Split(test, "/")
	for i, elem := range elems {
		elems[i], _, _ = strings.Cut(elem, "#") // go test numbers subtests with the same name
		for _, word := range strings.Split(elems[i], "_")[1:] {
			if idInName.MatchString(word) {
				ids = append(ids, word[:1]+"-"+word[1:])
				label = strings.Join(elems[:i+1], "/")
			}
		}
	}
	return ids, label
}
