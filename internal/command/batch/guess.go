package batch

import (
	"slices"
	"strconv"
	"strings"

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
		other, widths := splitter{sep: sep, isCSV: true, unpads: true}, make(map[int]int)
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

// hintRowNames returns hint, after another one if the header is one cell shorter than the row below it.
func (t *table) hintRowNames(hint string) string {
	if second := t.secondRow(); t.Format.Header && second.Line > 0 && len(t.cells(second)) == len(t.first)+1 {
		return "the header may lack a name for the first column, as R writes it: add one; otherwise " + hint
	}
	return hint
}

// A rowChecker looks at the cells of the rows that are jobs.
type rowChecker struct {
	*table
	named   []bool // The columns that a placeholder names.
	usesAll bool   // The jobs get all columns.
}

// newRowChecker needs a table whose first row has all columns that the template uses.
func newRowChecker(t *table) *rowChecker {
	c := &rowChecker{table: t, named: make([]bool, len(t.first)), usesAll: t.appends()}
	for p := range t.allPieces() {
		switch {
		case p.kind == allColumns:
			c.usesAll = true
		case p.column > 0:
			c.named[p.column-1] = true
		case p.column < 0:
			c.named[len(c.named)+p.column] = true
		}
	}
	return c
}

// check looks at a row that is a job.
func (c *rowChecker) check(row Item) error {
	cells := c.cells(row)
	if len(cells) != len(c.first) && !c.said["uneven"] {
		uneven := c.uneven(row, cells)
		c.once("uneven", "%v; if that is a mistake: %s", uneven, cli.Named(uneven.Hint))
	}
	for i, cell := range cells { // Such a cell also moves the columns after it, so it need not be used.
		if bare := strings.Trim(cell, whiteSpace); !c.splitter.isCSV && strings.HasPrefix(bare, `"`) && !strings.HasSuffix(bare[1:], `"`) {
			c.once("open quote", "line %d, column %d: %.40s begins with a quote, and does not end with one; if separators in quotes are text, add %s", row.Line, i+1, bare, c.flagsForCSV())
		}
	}
	for i, cell := range cells {
		if isNamed := i < len(c.named) && c.named[i]; !isNamed && !c.usesAll {
			continue
		}
		if !c.nul && isLegacy(cell) {
			return cli.Errorf(cli.Usage, hintLegacyTable+"; "+hintBytes, "line %d, column %d: %.40q is not valid UTF-8", row.Line, i+1, cell)
		}
		c.checkCell(row, i, cell)
	}
	return nil
}

const hintLegacyTable = `save the table as "CSV UTF-8", ` + hintConvert

// checkCell warns of quotes and invisible characters that reach the job with cell i of row.
func (c *rowChecker) checkCell(row Item, i int, cell string) {
	bare := strings.Trim(cell, whiteSpace)
	hasQuotes := len(bare) > 1 && bare[0] == '"' && bare[len(bare)-1] == '"'
	switch {
	case hasQuotes && !c.splitter.isCSV:
		c.once("quotes", "line %d, column %d: the quotes of %.40s reach the job; %s removes them", row.Line, i+1, bare, c.flagsForCSV())
	case strings.Contains(cell, "\u00a0"):
		c.once("no-break", "line %d, column %d: %.40q has a no-break space, which reaches the job; if a plain space is meant, replace it", row.Line, i+1, cell)
	}
}

// checkNames refuses a header that no placeholder names, if it lacks the name of a column that has cells. It may be a
// title.
func (t *table) checkNames(rows []Item) error {
	if !t.Format.Header || t.usesNames() || !slices.Contains(t.names[1:], "") { // Data frames leave the first name out.
		return nil
	}
	for _, row := range rows {
		for i, cell := range trimmed(t.cells(row)) {
			if i > 0 && t.names[i] == "" && cell != "" {
				return cli.Errorf(cli.Usage, "name the column; "+hintTitle(rows[0].Line), "line %d, %.100q: the header has no name for column %d", t.rows[0].Line, t.rows[0].Text, i+1)
			}
		}
	}
	return nil
}
