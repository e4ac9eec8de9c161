package batch

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/internal/base/lazy"
	"github.com/tandem-actors/tandem/internal/command/cli"
)

// allPieces returns the pieces of all texts of t that may have placeholders.
func (t *Template) allPieces() iter.Seq[piece] {
	job := &t.Job
	texts := slices.Concat(job.Args, []string{t.JSON, job.Dir, job.Into, job.Group}, job.Send, job.Exclude, job.Fetch)
	for _, name := range slices.Sorted(maps.Keys(job.Env)) {
		texts = append(texts, job.Env[name])
	}
	return func(yield func(piece) bool) {
		for _, text := range texts {
			for p := range t.pieces(text) {
				if !yield(p) {
					return
				}
			}
		}
	}
}

func hintEscape(braces string) string {
	return fmt.Sprintf("to pass %s as text, add --escape @ and write @%[1]s", cli.Verbatim(braces))
}

var (
	// likeName matches what people name a column. It leaves out names with signs, like {Price (USD)}.
	likeName = lazy.Regexp(`^[\pL\pN_][\pL\pM\pN_ ./#-]*$`)
	// likeCode matches text in braces that is hardly a name, like {print $1}, {2,3} or {"a":1}.
	likeCode = lazy.Regexp(`^[\s.']|["=;\\]|\$[\w(]|,\S|:.|^\PL*$`)
	// shellRange matches the inside of {1..9} or {a..z}.
	shellRange = lazy.Regexp(`^\w+\.\.-?\w`)
	// beforeOwnNumber matches the text before a number in braces that is meant for the program: ${1}, [0-9]{4}, \d{4}.
	beforeOwnNumber = lazy.Regexp(`([$\])]|\\[a-zA-Z])$`)
)

// checkBraces looks for text in braces that was meant as a placeholder and is none. first has the cells of the first
// row. Without columns there are only warnings, because such commands have always run.
func (t *Template) checkBraces(first []string) (warnings []string, err error) {
	seen := make(map[string]bool)
	for p := range t.allPieces() {
		var mistake *cli.Error
		isCertain := true
		switch {
		case p.isName:
			mistake = t.checkName(p)
		case p.kind == oneColumn && p.column == 0:
			mistake = cli.Errorf(cli.Usage, "the first column is {1}; "+hintEscape(p.text), "%s is no column", p.text)
		case strings.HasPrefix(p.rest, "{=") && strings.Contains(p.rest[2:], "=}"):
			mistake = cli.Errorf(cli.Usage, "there are no Perl expressions: put the value into a column of the list; "+hintEscape("{= ... =}"), "{= ... =} is no placeholder here")
		case p.kind == otherBraces:
			mistake, isCertain = t.checkOther(p, first)
		}
		if mistake == nil {
			if sign := programSign(p); sign != "" && !seen[p.text] {
				seen[p.text] = true
				warnings = append(warnings, fmt.Sprintf("%s after %q is replaced with a cell; if it is meant for the program: %s", p.text, sign, hintEscape(p.text)))
			}
			continue
		}
		switch {
		case isCertain && t.Format.hasColumns():
			return nil, mistake
		case !seen[mistake.Hint]:
			seen[mistake.Hint] = true
			warnings = append(warnings, fmt.Sprintf("%v, so it stays as it is; %s", mistake, cli.Named(mistake.Hint)))
		}
	}
	return warnings, nil
}

// programSign returns the text before a column's placeholder by which it seems meant for the program, or "".
func programSign(p piece) string {
	if p.kind != oneColumn {
		return ""
	}
	if sign := beforeOwnNumber().FindString(p.before); sign == "$" || !p.isName {
		return sign
	}
	return ""
}

// checkName returns an error if the name in p can mean two columns.
func (t *Template) checkName(p piece) *cli.Error {
	name := t.names[p.column-1]
	other := p.column + 1 + slices.Index(t.names[p.column:], name)
	if other > p.column {
		return cli.Errorf(cli.Usage, fmt.Sprintf("rename one of them, or write {%d} or {%d}", p.column, other),
			"%s: the header names both column %d and column %d %.40q", p.text, p.column, other, name)
	}
	n, isNumber := columnNumber(name)
	isColumnNumber := isNumber && n > 0 && n <= len(t.names)
	if isColumnNumber && n != p.column {
		return cli.Errorf(cli.Usage, fmt.Sprintf("count from the end: column %d is {%d}, and column %d is {%d}", n, n-len(t.names)-1, p.column, p.column-len(t.names)-1),
			"%s: that is the number of column %d, and the name of column %d in the header", p.text, n, p.column)
	}
	return nil
}

// checkOther returns what may be wrong with braces that are no placeholder, or nil. Unless the mistake is certain, the
// braces may well be meant for the program.
func (t *Template) checkOther(p piece, first []string) (mistake *cli.Error, isCertain bool) {
	inner, escape := p.inner(), hintEscape(p.text)
	name, part := cutPart(inner)
	_, isNumber := columnNumber(name)
	isVariable := p.isVariable()
	switch {
	case inner == "%":
		return cli.Errorf(cli.Usage, "the program finds the number of its worker in $TANDEM_WORKER_SLOT; "+escape, "{%%} is no placeholder here"), true
	case isNumber && beforeOwnNumber().MatchString(p.before):
		return nil, false
	case isNumber:
		return cli.Errorf(cli.Usage, "add --colsep or --csv, or write {} for the whole line; "+hintEscape("{1}"), "%s is no placeholder in a list without columns", p.text), true
	case !t.Format.Header && slices.Contains(first, name):
		return cli.Errorf(cli.Usage, "if the first line names the columns, add --header, and --csv for CSV; "+hintEscape("{name}"), "%s is no placeholder without --header", p.text), !isVariable
	case !t.Format.hasColumns():
		return nil, false
	}
	if i := nearest(t.names, name); i >= 0 {
		return cli.Errorf(cli.Usage, fmt.Sprintf("did you mean {%s%s}? %s", cli.Verbatim(t.names[i]), part, escape), "%s: the header has no such column", p.text), !isVariable
	}
	isPlain := likeName().MatchString(inner)
	mayBeOddName := t.Format.Header && !isVariable && !likeCode().MatchString(inner) // A header can have any text.
	switch {
	case shellRange().MatchString(inner), !isPlain && !mayBeOddName:
		return nil, false
	case !t.Format.Header:
		return cli.Errorf(cli.Usage, "columns have names only with --header; "+escape, "%s is no placeholder", p.text), false
	}
	isCertain = isPlain && !isVariable && !strings.Contains(inner, " ") // Think of {print NF}.
	return cli.Errorf(cli.Usage, fmt.Sprintf("it has %.300s; %s", cli.Verbatim(fmt.Sprintf("%q", t.names)), escape), "%s: the header has no such column", p.text), isCertain
}

// nearest returns the index of the name that text most likely misspells, or -1.
func nearest(names []string, text string) int {
	typed := []rune(plainName(text))
	found, least := -1, min(2, len(typed)/4)+1
	for i, name := range names {
		if name := []rune(plainName(name)); len(name) > 0 && max(len(name)-len(typed), len(typed)-len(name)) < least {
			if d := editDistance(name, typed); d < least {
				found, least = i, d
			}
		}
	}
	return found
}

// editDistance returns how many runes must be added, removed or replaced to turn a into b.
func editDistance(a, b []rune) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range a {
		diagonal := row[0]
		row[0] = i + 1
		for j := range b {
			replaced := diagonal
			if a[i] != b[j] {
				replaced++
			}
			diagonal, row[j+1] = row[j+1], min(replaced, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}
