package batch

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/tandem-actors/tandem/internal/base/lazy"
	"github.com/tandem-actors/tandem/internal/command/cli"
)

// This file guesses what a table was meant to be. A guess only leads to a message, and never changes a job.

// sampleRows is how many rows a guess about the separator or the header reads.
const sampleRows = 100

// sample returns the first rows.
func (t *table) sample() []Item { return t.rows[:min(len(t.rows), sampleRows)] }

// otherSeparator returns a usual separator that t does not use, and that splits the first rows evenly, or "".
func (t *table) otherSeparator() string { return t.separatorOf(len(t.sample())) }

// likelySeparator returns a usual separator that t does not use and that splits the first rows evenly, or "". It allows
// for a title or a bad row if the first row has not been split.
func (t *table) likelySeparator() string {
	if len(t.first) > 1 {
		return t.otherSeparator()
	}
	return t.separatorOf(len(t.sample())/2 + 1)
}

// separatorOf returns a usual separator that t does not use, and that gives n of the first rows one width, or "".
func (t *table) separatorOf(n int) string {
	for _, sep := range usualSeparators {
		// If the rows have columns already, only a comma is in doubt, because it is often in a cell, as in 1,5.
		isPlausible := len(t.first) <= 1 || t.splitter.sep == "," && sep != "|"
		if t.splitter.isSeparator(sep) || !isPlausible {
			continue
		}
		other, widths := splitter{sep: sep, isCSV: true, left: true}, make(map[int]int)
		for _, row := range t.sample() {
			cells, _ := other.split(row.Text)
			if widths[len(cells)]++; len(cells) > 1 && widths[len(cells)] >= n {
				return sep
			}
		}
	}
	return ""
}

// colsepFlag returns the flag for a separator of CSV.
func colsepFlag(sep string) string {
	return "--colsep " + cli.Quote(strings.ReplaceAll(sep, "\t", `\t`))
}

func (t *table) hintSeparator(sep string) string {
	flags := "--csv " + colsepFlag(sep)
	if sep == "," && !t.isChosen {
		flags = "--csv"
	}
	return "if " + strconv.Quote(sep) + " separates the columns, give " + flags
}

// flagsForCSV returns the flags that read the same separator with quotes.
func (t *table) flagsForCSV() string {
	if t.Format.Colsep == "" {
		return "--csv " + colsepFlag(t.splitter.sep)
	}
	return "--csv"
}

// checkSeparator warns of a single column that seems to be several.
func (t *table) checkSeparator() {
	if sep := t.likelySeparator(); sep != "" && len(t.first) == 1 && !t.usesNames() {
		t.warn("line %d has only 1 column; %s", t.rows[0].Line, t.hintSeparator(sep))
	}
}

// tableStart returns the line of the first of the widest rows, if there are several, and only narrower rows are
// before it. Otherwise it returns 0.
func (t *table) tableStart() (line int) {
	width, count := 0, 0
	for _, row := range t.sample() {
		cells := t.cells(row)
		if isEmpty(cells) {
			continue
		}
		switch {
		case len(cells) > width:
			line = row.Line
			width = len(cells)
			count = 1
		case len(cells) == width:
			count++
		}
	}
	if count < 2 || line == t.rows[0].Line {
		return 0
	}
	return line
}

// secondRow returns the first row below the top one that is not empty. Its Line is 0 if there is none.
func (t *table) secondRow() Item {
	for _, row := range t.sample()[1:] {
		if !isEmpty(t.cells(row)) {
			return row
		}
	}
	return Item{}
}

// checkTitle warns of a first row that looks like a title. One that has the name of a placeholder is not in doubt.
func (t *table) checkTitle() {
	top, second := t.rows[0], t.secondRow()
	isApart := second.Line > top.lastLine()+1
	switch {
	case t.usesNames() || second.Line == 0:
		return
	case t.Format.Header && (isApart || top.isComment()):
		t.warn("line %d, %.100q, is taken for the header, but may be a title; %s", top.Line, top.Text, hintTitle(second.Line))
	case isApart && filled(t.first) == 1 && filled(t.cells(second)) > 1:
		t.warn("line %d, %.100q, runs as a job, but may be a title; %s", top.Line, top.Text, hintTitle(second.Line))
	}
}

// checkLines warns of what a list without columns hardly means to give its jobs.
func (t *Template) checkLines(items []Item) (warnings []string) {
	if i := slices.IndexFunc(items, func(item Item) bool { return isGarbled(item.Text) }); i >= 0 {
		warnings = append(warnings, garbled(items[i]))
	}
	i := slices.IndexFunc(items, func(item Item) bool { return strings.TrimSpace(item.Text) != item.Text })
	if i >= 0 && t.JSON != "{}" {
		warnings = append(warnings, fmt.Sprintf("line %d: the spaces around %.40q reach the job; if they are not meant, remove them", items[i].Line, items[i].Text))
	}
	return warnings
}

// isGarbled reports whether text is not UTF-8, or has the mark of a character that could not be decoded.
func isGarbled(text string) bool { return strings.ContainsRune(text, utf8.RuneError) }

func garbled(item Item) string {
	if utf8.ValidString(item.Text) {
		return fmt.Sprintf("line %d has a character that was lost in decoding, U+FFFD; save the list again, as UTF-8", item.Line)
	}
	return fmt.Sprintf("line %d is not valid UTF-8, and reaches the job byte for byte; if it is text, save the list as UTF-8", item.Line)
}

// hintRowNames returns hint, after another one if the header is one cell shorter than the row below it.
func (t *table) hintRowNames(hint string) string {
	if second := t.secondRow(); t.Format.Header && second.Line > 0 && len(t.cells(second)) == len(t.first)+1 {
		return "the header may lack a name for the first column, as R writes it: add one; otherwise " + hint
	}
	return hint
}

// A rowChecker collects what is unusual about the rows of a table, in memory that does not grow with their number.
type rowChecker struct {
	*table
	said    map[string]bool
	columns []columnKinds
	count   int // The rows so far.
	last    Item
	top     Item // The first row that is a job.

	usesAll    bool // The jobs get all columns.
	countsBack bool // The template has a placeholder like {-1}.
}

// columnKinds says what a column has had.
type columnKinds struct {
	numbers, texts int  // The cells that are not empty.
	heading        Item // The last text above the first number.
	isMixed        bool // There is text below a number.
	isUsed         bool // A placeholder names the column.
}

// newRowChecker needs a table whose first row has all columns that the template uses.
func newRowChecker(t *table) *rowChecker {
	c := &rowChecker{table: t, said: make(map[string]bool), columns: make([]columnKinds, len(t.first)), usesAll: t.appends()}
	for p := range t.allPieces() {
		switch {
		case p.kind == allColumns:
			c.usesAll = true
		case p.column > 0:
			c.columns[p.column-1].isUsed = true
		case p.column < 0:
			c.columns[len(c.columns)+p.column].isUsed, c.countsBack = true, true
		}
	}
	return c
}

// once warns, unless it has warned of that subject.
func (c *rowChecker) once(subject, format string, args ...any) {
	if !c.said[subject] {
		c.said[subject] = true
		c.warn(format, args...)
	}
}

// checkEncoding looks at the cells that reach the job of row. Unlike the lines of a list, which may be names of files, a
// table is text, so other bytes than UTF-8 mean that it was saved in a legacy encoding.
func (c *rowChecker) checkEncoding(row Item, cells []string) error {
	for i, cell := range cells {
		switch isUsed := c.usesAll || i < len(c.columns) && c.columns[i].isUsed; {
		case c.nul || !isUsed || !isGarbled(cell):
			continue
		case c.isStrict() && !utf8.ValidString(cell):
			return cli.Errorf(cli.Usage, hintLegacy, "line %d, column %d: %.40q is not valid UTF-8", row.Line, i+1, cell)
		}
		c.once("encoding", "%s", garbled(row))
	}
	return nil
}

const hintLegacy = `save the table as "CSV UTF-8", or convert it, like: iconv -f windows-1252 -t utf-8 FILE`

// add looks at a row that is a job.
func (c *rowChecker) add(row Item, cells []string) {
	c.count, c.last = c.count+1, row
	if c.count == 1 {
		c.top = row
	}
	if len(cells) != len(c.first) && !c.said["uneven"] {
		uneven := c.uneven(row, cells)
		c.once("uneven", "%v; if that is a mistake: %s", uneven, cli.Named(uneven.Hint))
	}
	for i, cell := range cells { // Such a cell also moves the columns after it, so it need not be used.
		if bare := strings.Trim(cell, whiteSpace); !c.splitter.isCSV && strings.HasPrefix(bare, `"`) && !strings.HasSuffix(bare[1:], `"`) {
			c.once("open quote", "line %d, column %d: %.40s begins with a quote, and does not end with one; if separators in quotes are text, add %s", row.Line, i+1, bare, c.flagsForCSV())
		}
	}
	for i, cell := range cells[:min(len(cells), len(c.columns))] {
		bare := strings.Trim(cell, whiteSpace)
		if bare != "" {
			c.columns[i].add(bare, row.Line)
		}
		if c.usesAll || c.columns[i].isUsed {
			c.checkCell(row, i, cell, bare)
		}
	}
}

// add counts a cell of that line, which is trimmed and not empty.
func (c *columnKinds) add(cell string, line int) {
	switch {
	case isNumber(cell):
		c.numbers++
	case c.numbers == 0:
		c.texts++
		c.heading = Item{cell, line}
	default:
		c.texts++
		c.isMixed = true
	}
}

// checkCell warns of quotes and spaces that reach the job with cell i of row. bare is the cell without white space
// around it.
func (c *rowChecker) checkCell(row Item, i int, cell, bare string) {
	hasQuotes := len(bare) > 1 && bare[0] == '"' && bare[len(bare)-1] == '"'
	keepsSpaces := bare != cell && c.Format.Trim == ""
	switch {
	case hasQuotes && !c.splitter.isCSV:
		c.once("quotes", "line %d, column %d: the quotes of %.40s reach the job; %s removes them", row.Line, i+1, bare, c.flagsForCSV())
	case strings.Contains(cell, "\u00a0"):
		c.once("no-break", "line %d, column %d: %.40q has a no-break space, which reaches the job; if a plain space is meant, replace it", row.Line, i+1, cell)
	case keepsSpaces && !c.said["spaces"] && !c.isQuoted(row, cell):
		c.once("spaces", "line %d, column %d: the spaces around %.40q reach the job; --trim lr removes them, and --trim n keeps them", row.Line, i+1, cell)
	}
}

// isQuoted reports whether row has cell in quotes, which say that its spaces are meant.
func (t *table) isQuoted(row Item, cell string) bool {
	return t.splitter.isCSV && (strings.ContainsAny(cell, "\"\n") || strings.Contains(row.Text, `"`+cell+`"`))
}

func isNumber(cell string) bool {
	return strings.Trim(cell, "0123456789.,+-") == "" && strings.ContainsAny(cell, "0123456789")
}

// maxHeading is how many lines of titles and names may be above the data.
const maxHeading = 10

// totalRow matches the row that a spreadsheet has below its data.
var totalRow = lazy.Regexp(`(?i)^\W*(grand total|totals?|sum)[:"]*\s*[,;\t|]`)

// finish reports what only all rows together show.
func (c *rowChecker) finish() error {
	for i, column := range c.columns {
		hasCells := column.numbers+column.texts > 0
		lacksName := c.Format.Header && i > 0 && c.names[i] == "" // Data frames leave the first name out.
		hasTextAboveNumbers := column.texts > 0 && !column.isMixed && column.numbers > column.texts
		isLastOfSeveral := i > 0 && i == len(c.columns)-1
		isBlank := !hasCells && c.count > 0 && strings.TrimSpace(c.first[i]) == ""
		dependsOnLast := c.usesAll || c.countsBack
		switch {
		case lacksName && hasCells && !c.usesNames():
			return cli.Errorf(cli.Usage, "name the column; "+hintTitle(c.top.Line), "line %d, %.100q: the header has no name for column %d", c.rows[0].Line, c.rows[0].Text, i+1)
		case hasTextAboveNumbers && column.heading.Line < c.top.Line+maxHeading:
			fix := "if it names the columns, add --header, and remove any lines above it"
			if c.Format.Header {
				fix = "if it belongs to the header, remove it"
			}
			c.once("top", "line %d runs as a job, but has %.40q in column %d, where the rows below have numbers; %s", column.heading.Line, column.heading.Text, i+1, fix)
		case isLastOfSeveral && isBlank && dependsOnLast:
			c.warn("each line ends with a separator, so column %d is empty and the last one; to leave it out, name the others, like {1}", i+1)
		}
	}
	if c.count > 1 && totalRow().MatchString(c.last.Text) {
		c.warn("line %d, %.100q, runs as a job; if it is a total, remove it", c.last.Line, c.last.Text)
	}
	return nil
}
