package batch

import (
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/tandem-actors/tandem/internal/base/lazy"
	"github.com/tandem-actors/tandem/internal/base/textfile"
	"github.com/tandem-actors/tandem/internal/command/cli"
)

const hintEncoding = "save the list as UTF-8 text; if its lines end with a zero byte, add -0"

// ReadList returns the items of a list, and checks them against the placeholders of t. If t has columns, an item is a
// row, and t learns the separator and the names. If nul is set, items end with a zero byte. The warnings name
// what is left out, and what may be a mistake.
func (t *Template) ReadList(data []byte, nul bool) (items []Item, warnings []string, err error) {
	text := textfile.Decode(data)
	if line := textfile.BrokenLine(data, text); line > 0 {
		return nil, nil, cli.Errorf(cli.Usage, textfile.HintBroken, "line %d is not valid UTF-16", line)
	}
	s, err := t.Format.splitter()
	if err != nil {
		return nil, nil, err
	}
	s.unpads = s.unpads && !nul // With zero bytes, a program has written the list.
	if t.Format.hasColumns() {
		return t.readTable(s, text, nul)
	}
	if items, err = s.readLines(text, nul); err != nil {
		return nil, nil, err
	}
	var first []string
	if len(items) > 0 && strings.ContainsAny(items[0].Text, ",;\t") {
		first = strings.FieldsFunc(items[0].Text, func(r rune) bool { return strings.ContainsRune(",;\t\"", r) })
	}
	warnings, err = t.checkBraces(first)
	return items, warnings, err
}

// A table is a list with columns while it is being read.
type table struct {
	*Template
	text     string
	nul      bool
	rows     []Item   // All that are not blank. The first one has a cell that is not empty.
	first    []string // The cells of the first row.
	isChosen bool     // The user or the list has named the separator.
	warnings []string
	said     map[string]bool // The subjects of the warnings about rows.
}

func (t *Template) readTable(s splitter, text string, nul bool) (_ []Item, _ []string, err error) {
	t.splitter = &s
	t.setNames(nil)
	tab := &table{Template: t, text: text, nul: nul, isChosen: t.Format.Colsep != ""}
	if tab.rows, err = parseRows(text, nul, s.isCSV); err != nil {
		return nil, nil, cli.Errorf(cli.Usage, "save a spreadsheet as CSV; "+hintEncoding, "%w", err)
	}
	if err := tab.readSepLine(); err != nil {
		return nil, nil, err
	}
	if tab, err = tab.findLayout(); err != nil {
		return nil, nil, err
	}
	var firstErr error
	for next := range tab.dialects() {
		items, err := next.read()
		if err == nil {
			*t = *next.Template
			return items, next.warnings, nil
		}
		firstErr = cmp.Or(firstErr, err)
	}
	return nil, nil, firstErr
}

// read checks the table, and returns the rows that are jobs.
func (t *table) read() ([]Item, error) {
	if err := t.readFirst(); err != nil || len(t.rows) == 0 {
		return nil, err
	}
	if err := t.dropEmptyColumns(); err != nil {
		return nil, err
	}
	if err := t.checkHeader(); err != nil {
		return nil, err
	}
	t.checkSeparator()
	rows, err := t.readRows()
	if err != nil {
		return nil, err
	}
	if err := t.checkNames(rows); err != nil {
		return nil, err
	}
	if rows, err = t.onlyJobs(rows); err != nil {
		return nil, err
	}
	checker := newRowChecker(t)
	for _, row := range rows {
		if err := checker.check(row); err != nil {
			return nil, err
		}
	}
	return rows, nil
}

// isStrict reports whether the list is a table of texts, and not just lines that are split.
func (t *table) isStrict() bool { return t.Format.CSV || t.Format.Header }

func (t *table) warn(format string, args ...any) {
	t.warnings = append(t.warnings, fmt.Sprintf(format, args...))
}

// once warns, unless it has warned of that subject.
func (t *table) once(subject, format string, args ...any) {
	if !t.said[subject] {
		t.said[subject] = true
		t.warn(format, args...)
	}
}

// sepLine matches the first line by which a file tells Excel its separator.
var sepLine = lazy.Regexp(`^(?i:sep=(.)|"sep=(.)")$`)

// readSepLine takes a line like sep=; from the rows, and follows it.
func (t *table) readSepLine() error {
	if len(t.rows) == 0 {
		return nil
	}
	row := t.rows[0]
	match := sepLine().FindStringSubmatch(row.Text)
	if match == nil {
		return nil
	}
	switch sep := match[1] + match[2]; {
	case !t.isChosen && isCSVSeparator(sep) && sep != t.splitter.sep:
		*t = *t.asCSV(sep)
	case !t.splitter.isSeparator(sep):
		return cli.Errorf(cli.Usage, "leave out --colsep, or remove the line", "line %d, %q: the list names another separator than the flags do", row.Line, row.Text)
	}
	t.rows, t.isChosen = t.rows[1:], true
	return nil
}

// readFirst finds the first row that is not empty.
func (t *table) readFirst() (err error) {
	for ; len(t.rows) > 0; t.rows = t.rows[1:] {
		if t.first, err = t.split(t.rows[0]); err != nil || !isEmpty(t.first) {
			return err
		}
	}
	if t.first != nil {
		t.warn("the list has only separators, so there are no jobs")
	}
	return nil
}

func isEmpty(cells []string) bool {
	return !slices.ContainsFunc(cells, func(cell string) bool { return strings.TrimSpace(cell) != "" })
}

// split returns the cells of row, or a usage error.
func (t *table) split(row Item) ([]string, error) {
	cells, err := t.splitter.split(row.Text)
	if err == nil {
		return cells, nil
	}
	hint := `put the whole cell in quotes and double each quote in it, like "5"" disk"; if quotes mean nothing in this list, give --colsep instead of --csv`
	trimming := *t.splitter
	trimming.unpads = true
	_, stillBad := trimming.split(row.Text)
	switch {
	case errors.Is(err, errLineBreak):
		hint = "put the cell in quotes, or leave out -0"
	case errors.Is(err, csv.ErrBareQuote):
		err = errors.New("a quote is in a cell that does not begin with one")
		if stillBad == nil {
			hint = "add --trim lr, which allows spaces before a quote"
		}
	default:
		err = errors.New("a cell begins with a quote, and does not end with one")
	}
	if sep := t.otherSeparator(); sep != "" {
		hint = t.hintSeparator(sep)
	}
	return nil, cli.Errorf(cli.Usage, hint, "line %d, %.100q: %w", row.Line, row.Text, err)
}

// checkHeader learns the names of the columns, and checks the braces of the template.
func (t *table) checkHeader() error {
	cells := trimmed(t.first)
	if t.Format.Header {
		t.setNames(cells)
	}
	warnings, err := t.checkBraces(cells)
	t.warnings = append(t.warnings, warnings...)
	if err == nil || !t.Format.Header {
		return err
	}
	if !utf8.ValidString(t.rows[0].Text) {
		return cli.Errorf(cli.Usage, hintLegacyTable, "line %d is not valid UTF-8: %w", t.rows[0].Line, err)
	}
	if sep := t.likelySeparator(); sep != "" && t.isChosen {
		err = cli.WithHint(err, t.hintSeparator(sep))
	} else if !t.splitter.isCSV && strings.Contains(t.rows[0].Text, `"`) {
		err = cli.WithHint(err, "if cells are in quotes, add "+t.flagsForCSV())
	}
	return fmt.Errorf("line %d: %w", t.rows[0].Line, err)
}

func trimmed(cells []string) []string {
	names := make([]string, len(cells))
	for i, cell := range cells {
		names[i] = strings.TrimSpace(cell)
	}
	return names
}

func (t *Template) usesNames() bool {
	for p := range t.allPieces() {
		if p.isName {
			return true
		}
	}
	return false
}

// hintTitle says how to skip what is above the table, which begins in that line.
func hintTitle(line int) string {
	return fmt.Sprintf("if the table begins in line %d, remove the lines above it: tail -n +%[1]d FILE | tandem exec --each - ...", line)
}

// widest returns the placeholder that needs the most columns, and their number.
func (t *Template) widest() (text string, width int) {
	for p := range t.allPieces() {
		if n := max(p.column, -p.column); n > width {
			text, width = p.text, n
		}
	}
	return text, width
}

// readRows checks the shape of each row, and returns those that are neither empty nor the header.
func (t *table) readRows() ([]Item, error) {
	placeholder, needed := t.widest()
	if needed > len(t.first) {
		return nil, t.missing(t.rows[0], t.first, placeholder)
	}
	if err := t.checkJSON(len(t.first)); err != nil {
		return nil, err
	}
	items := make([]Item, 0, len(t.rows))
	for i, row := range t.rows {
		cells, err := t.split(row)
		switch {
		case err != nil:
			return nil, err
		case isEmpty(cells), i == 0 && t.Format.Header:
			continue
		case len(cells) != len(t.first) && t.isStrict():
			return nil, t.uneven(row, cells)
		case len(cells) < needed:
			return nil, t.missing(row, cells, placeholder)
		case t.repeatsHeader(cells) && !t.Format.AllRows:
			t.once("repeat", "line %d repeats the header, and is left out", row.Line)
			continue
		}
		items = append(items, row)
	}
	return items, nil
}

func (t *table) repeatsHeader(cells []string) bool {
	return t.Format.Header && strings.TrimSpace(cells[0]) == t.names[0] && slices.Equal(trimmed(cells), t.names)
}

// missing returns the error for a row that lacks the column of a placeholder.
func (t *table) missing(row Item, cells []string, placeholder string) error {
	hint := "add the cell, or check the separator; " + hintEscape(placeholder)
	if sep := t.likelySeparator(); sep != "" {
		hint = t.hintSeparator(sep)
	} else if line := t.tableStart(); line > row.Line && !t.usesNames() {
		hint = t.hintRowNames(hintTitle(line))
	} else {
		hint = t.hintRowNames(hint)
	}
	return cli.Errorf(cli.Usage, hint, "line %d, %.100q: %s, so there is no %s", row.Line, row.Text, columns(len(cells)), placeholder)
}

// uneven returns the error for a row that has more or fewer cells than the first one.
func (t *table) uneven(row Item, cells []string) *cli.Error {
	hint := "give each row the same number of separators, or remove the line"
	sep, line := t.likelySeparator(), t.tableStart()
	switch {
	case sep != "":
		hint = t.hintSeparator(sep)
	case !t.splitter.isCSV && strings.Contains(row.Text+t.rows[0].Text, `"`):
		hint = "if cells are in quotes, add " + t.flagsForCSV()
	case line >= row.Line && !t.usesNames(): // With the names in it, the first row is the header.
		hint = hintTitle(line) + "; otherwise " + hint
	case len(cells) > len(t.first) && t.splitter.isCSV:
		hint = "put a cell that has the separator in quotes"
	}
	if sep == "" {
		hint = t.hintRowNames(hint)
	}
	return cli.Errorf(cli.Usage, hint, "line %d, %.100q: %s, but line %d has %d", row.Line, row.Text, columns(len(cells)), t.rows[0].Line, len(t.first))
}

// columns returns "1 column", or n with "columns".
func columns(n int) string {
	if n == 1 {
		return "1 column"
	}
	return fmt.Sprintf("%d columns", n)
}
