package keys

import (
	"fmt"
	"strings"

	"github.com/tandem-actors/tandem/internal/base/usertext"
)

// lines calls take for each line that is neither empty nor a comment. It returns the first error,
// with the number of its line.
func lines(text string, take func(line string) error) (first error) {
	number := 0
	for line := range strings.Lines(text) {
		number++
		if line = strings.TrimFunc(line, usertext.IsBlank); line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		if err := take(line); err != nil && first == nil {
			first = fmt.Errorf("line %d: %w", number, err)
		}
	}
	return first
}

// words returns the words of a line, up to a comment at its end.
func words(line string) []string {
	all := strings.FieldsFunc(line, usertext.IsBlank)
	for i, word := range all {
		// Only a line with two words has a token in the second one, and a token may begin with #.
		mayBeToken := i == 1 && len(all) == 2 && len(word) >= minToken
		if strings.HasPrefix(word, "#") && !mayBeToken {
			return all[:i]
		}
	}
	return all
}
