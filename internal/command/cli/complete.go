package cli

import (
	"slices"
	"strings"
	"unicode"

	"github.com/spf13/cobra"
)

// CompleteWith returns the names that are safe to offer as shell completions: those that no shell has to quote. Other
// processes choose the names. A shell inserts the common prefix of all completions without quoting, and then
// evaluates the line to complete the rest.
func CompleteWith(names []string) []cobra.Completion {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !IsPlainWord(name) })
}

// IsPlainWord reports whether bash, zsh, fish and PowerShell all take name for one argument that
// is not a flag, without quotes.
func IsPlainWord(name string) bool {
	for i, r := range name {
		// Some letters are invisible.
		isLetter := unicode.IsLetter(r) && !unicode.Is(unicode.Other_Default_Ignorable_Code_Point, r)
		isWordCharacter := isLetter || unicode.IsDigit(r) || r == '_'
		isInnerPunctuation := i > 0 && strings.ContainsRune("-./:@+", r)
		if !isWordCharacter && !isInnerPunctuation {
			return false
		}
	}
	return name != ""
}
