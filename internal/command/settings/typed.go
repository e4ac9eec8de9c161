package settings

import (
	"fmt"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/tandem-actors/tandem/internal/base/lazy"
	"github.com/tandem-actors/tandem/internal/command/cli"
)

// This file keeps the words that YAML would drop, or refuses them.

// lineBreak matches what ends a line in YAML.
var lineBreak = lazy.Regexp(`\r\n|[\r\n\x{85}\x{2028}\x{2029}]`)

// linesOf splits text so that the line and the column of a node lead to its first character.
func linesOf(text string) (lines [][]rune) {
	for _, line := range lineBreak().Split(text, -1) {
		lines = append(lines, []rune(line))
	}
	return lines
}

// aliased returns the nodes for which n has an alias.
func aliased(n *yaml.Node, found map[*yaml.Node]bool) map[*yaml.Node]bool {
	found[n.Alias] = true
	for _, child := range n.Content {
		aliased(child, found)
	}
	return found
}

// keepTyped refuses the words in and below n that YAML has taken for its own marks. lines are those of the file, and
// hasAlias is from [aliased].
func (p *parser) keepTyped(n *yaml.Node, lines [][]rune, hasAlias map[*yaml.Node]bool) error {
	if mark := lostMark(n, lines, hasAlias[n]); mark != "" {
		return cli.Errorf(cli.Usage, "put the value in quotes", "%s: YAML drops a word that begins with %s", p.at(n.Line), mark)
	}
	for i, child := range n.Content {
		if err := p.keepTyped(child, lines, hasAlias); err != nil {
			return err
		}
		// Each use of a value needs its own node, because coerce rewrites it for one type, such as 90s to 1m30s.
		if child.Kind == yaml.AliasNode && child.Alias.Kind == yaml.ScalarNode {
			n.Content[i] = new(*child.Alias)
		}
		if isKey := n.Kind == yaml.MappingNode && i%2 == 0; isKey {
			n.Content[i] = asWord(n.Content[i])
		}
	}
	return nil
}

// lostMark returns the first character of n if that has made a tag of a word, or an anchor that nothing needs.
func lostMark(n *yaml.Node, lines [][]rune, hasAlias bool) string {
	var first rune
	if n.Line <= len(lines) && n.Column <= len(lines[n.Line-1]) {
		first = lines[n.Line-1][n.Column-1]
	}
	hasStandardTag := n.Style&yaml.TaggedStyle != 0 && strings.HasPrefix(n.Tag, "!!")
	beginsWithKey := n.Kind == yaml.MappingNode && n.Style == 0
	isUnusedWord := n.Kind == yaml.ScalarNode && !hasAlias
	switch {
	case first == '!' && !hasStandardTag && !beginsWithKey: // A lone ! leaves no trace in its node.
		return "!"
	case n.Anchor != "" && (isMissing(n) || isUnusedWord):
		return "&"
	}
	return ""
}

// isMissing reports whether nothing is written where n is.
func isMissing(n *yaml.Node) bool { return n.Tag == "!!null" && n.Value == "" }

// commentWord matches a comment without a space after its mark, as in "COLOR: #fff".
var commentWord = lazy.Regexp(`^#\S`)

// isTakenForComment reports whether YAML has read the value of key as a comment.
func isTakenForComment(key, value *yaml.Node) bool {
	return isMissing(value) && commentWord().MatchString(key.LineComment+value.LineComment)
}

// asWord returns n, or its text if that is a word like null or ~, which package yaml would leave out.
func asWord(n *yaml.Node) *yaml.Node {
	if word := resolve(n); word.Tag == "!!null" && word.Value != "" {
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: word.Value, Line: n.Line}
	}
	return n
}

// keepItems keeps each item of n, if that is a list, and of the lists in it. It refuses an item that is missing.
func (p *parser) keepItems(name string, n *yaml.Node) error {
	if n.Kind != yaml.SequenceNode {
		return nil
	}
	for i, item := range n.Content {
		if isMissing(item) {
			return p.valueError(name, item, &formatError{fmt.Sprintf("item %d has no value", i+1), `remove it, or put it in quotes, like "" or "#1"`})
		}
		n.Content[i] = asWord(item)
		if err := p.keepItems(name, resolve(item)); err != nil {
			return err
		}
	}
	return nil
}
