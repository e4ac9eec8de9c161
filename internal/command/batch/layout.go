package batch

import (
	"iter"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/internal/command/cli"
)

// This file finds the separator of a table, and the row in which it begins. The flags alone decide unless another
// layout fits better.

// usualSeparators are those that spreadsheets and databases write.
var usualSeparators = []string{"\t", ";", ",", "|"}

// with returns a copy of t that splits its rows with s.
func (t *table) with(s splitter) *table {
	other := *t
	other.Template = new(*t.Template)
	other.splitter, other.warnings = &s, slices.Clone(t.warnings)
	other.said = make(map[string]bool)
	return &other
}

// asCSV returns a copy of t whose cells may be in quotes, and are separated by sep.
func (t *table) asCSV(sep string) *table {
	s := *t.splitter
	s.sep, s.isCSV = sep, true
	other := t.with(s)
	if !t.splitter.isCSV && strings.Contains(t.text, `"`) { // A line break in quotes no longer ends a row.
		all, _ := parseRows(t.text, t.nul, true) // They had no zero byte before.
		other.rows = slices.DeleteFunc(all, func(row Item) bool { return len(t.rows) == 0 || row.Line < t.rows[0].Line })
	}
	return other
}

// mayHaveQuotes reports whether t is a table with a header that is not read as CSV, and could be.
func (t *table) mayHaveQuotes() bool {
	return t.Format.Header && !t.splitter.isCSV && isCSVSeparator(t.splitter.sep)
}

// dialects yields copies of t to read until one has no error: as it is, and with quotes.
func (t *table) dialects() iter.Seq[*table] {
	return func(yield func(*table) bool) {
		if yield(t.with(*t.splitter)) && t.mayHaveQuotes() {
			yield(t.asCSV(t.splitter.sep))
		}
	}
}

// A layout is a way to split a table, with what it makes of the first rows.
type layout struct {
	*table
	grid  [][]string // The cells of the sample. They are nil for a row that cannot be split.
	top   int        // The index of the header or, without one, of the first job.
	named int        // How many placeholders have their name in the header.
}

func newLayout(t *table) layout {
	l, padded := layout{table: t}, *t.splitter
	padded.unpads = true
	for _, row := range t.sample() {
		cells, err := padded.split(row.Text)
		if err != nil {
			cells = nil
		}
		l.grid = append(l.grid, cells)
	}
	for i := 0; t.Format.Header && i < len(l.grid); i++ {
		n := t.countNames(trimmed(l.grid[i]))
		repeatsTitle := n == l.named && filled(l.grid[l.top]) == 1 && filled(l.grid[i]) > 1 // A title may be a column's name.
		if n > l.named || n > 0 && repeatsTitle {
			l.top, l.named = i, n
		}
		if l.named > 0 && filled(l.grid[l.top]) > 1 && l.fits() {
			break // A later row with more of the names is data.
		}
	}
	if l.named == 0 && (t.Format.Header || !t.Format.AllRows) {
		l.top = l.belowTitle()
	}
	return l
}

// fits reports whether the placeholders have no mistake if the top row is the header.
func (l layout) fits() bool {
	trial := *l.Template
	trial.setNames(trimmed(l.grid[l.top]))
	_, err := trial.checkBraces(nil)
	return err == nil
}

// filled returns how many cells are not empty.
func filled(cells []string) (n int) {
	for _, cell := range cells {
		if strings.TrimSpace(cell) != "" {
			n++
		}
	}
	return n
}

func (l layout) isBlank(i int) bool { return l.grid[i] != nil && isEmpty(l.grid[i]) }

func (item Item) isComment() bool { return strings.HasPrefix(strings.TrimPrefix(item.Text, `"`), "# ") }

// isApart reports whether an empty row or line is right above row i, which is not the first.
func (l layout) isApart(i int) bool {
	return l.isBlank(i-1) || !l.rows[i].follows(l.rows[i-1])
}

// belowTitle returns the index of the first row below a title, or 0. It is for tables whose header no placeholder
// names, so only the shape can tell: each row of a title has one cell and cannot be a row of the table, and the title
// is a comment or stands apart.
func (l layout) belowTitle() int {
	top := slices.IndexFunc(l.grid, func(cells []string) bool { return filled(cells) > 1 })
	if top <= 0 || top == len(l.grid)-1 || !l.isStrict() {
		return 0
	}
	for i, cells := range l.grid[:top] {
		mayBeRow := len(cells) == len(l.grid[top]) && (!l.Format.Header || strings.TrimSpace(cells[0]) == "")
		if !l.isBlank(i) && (cells == nil || mayBeRow) {
			return 0
		}
	}
	if l.isApart(top) || l.rows[top-1].isComment() {
		return top
	}
	return 0
}

// width returns the number of cells that all rows from the top one on have, or 0 if they differ.
func (l layout) width() (width int) {
	for i := l.top; i < len(l.grid); i++ {
		switch n := len(l.grid[i]); {
		case l.isBlank(i):
			continue
		case n == 0, width > 0 && n != width:
			return 0
		default:
			width = n
		}
	}
	return width
}

// findLayout returns the table with the separator that fits it, and without its title. It refuses one that has two
// meanings.
func (t *table) findLayout() (*table, error) {
	all := []layout{newLayout(t)}
	quoted := t
	if t.mayHaveQuotes() {
		quoted = t.asCSV(t.splitter.sep)
		all = append(all, newLayout(quoted))
	}
	for _, sep := range usualSeparators {
		if !t.isChosen && sep != t.splitter.sep {
			all = append(all, newLayout(quoted.asCSV(sep)))
		}
	}
	best := slices.MaxFunc(all, compareHeaders) // Of equals, it returns the first.
	if best.named > 0 {
		return best.table, best.dropTitle()
	}
	best, err := evenLayout(all)
	if err != nil {
		return nil, err
	}
	return best.table, best.dropTitle()
}

// compareHeaders orders layouts by the placeholders that their headers name. Of two equal ones, a single cell is the
// title.
func compareHeaders(a, b layout) int {
	if a.named != b.named || a.named == 0 {
		return a.named - b.named
	}
	return min(2, filled(a.grid[a.top])) - min(2, filled(b.grid[b.top]))
}

// evenLayout returns the layout that gives each row the same number of cells, or else the first, which is that of the
// flags.
func evenLayout(all []layout) (layout, error) {
	given := all[0]
	if given.width() > 1 && given.splitter.sep == "\t" { // Unlike a comma, a tab is hardly in each row by chance.
		return given, nil
	}
	_, needed := given.widest()
	mayBeOneColumn := given.width() == 1 && needed < 2
	var even []layout
	for _, l := range all {
		isRepeat := len(even) > 0 && even[0].splitter.sep == l.splitter.sep
		isText := l.splitter.sep == "|" && (len(even) > 0 || mayBeOneColumn)
		dropsJobs := mayBeOneColumn && l.top > 0 && !l.Format.Header
		if isOut := isRepeat || isText || dropsJobs; !isOut && l.width() >= max(2, needed) {
			even = append(even, l)
		}
	}
	switch len(even) {
	case 0:
		return given, nil
	case 1:
		return even[0], nil
	}
	row := even[0].rows[even[0].top]
	a, b := even[0].splitter.sep, even[1].splitter.sep
	return given, cli.Errorf(cli.Usage, "give --csv with "+colsepFlag(a)+" or with "+colsepFlag(b),
		"line %d, %.100q: both %q and %q may separate the columns", row.Line, row.Text, a, b)
}

// dropTitle removes the rows above the top one. It refuses a row that may be a job: one that is as full as the header,
// with no empty row between the two.
func (l layout) dropTitle() error {
	for i := l.top - 1; l.named > 0 && i >= 0 && !l.isApart(i+1); i-- {
		if filled(l.grid[i]) >= filled(l.grid[l.top]) && !l.rows[i].isComment() {
			return cli.Errorf(cli.Usage, "if it is a job, move it below the header; if it is a title, remove it, or put an empty row below it",
				"line %d, %.100q: this is above line %d, which has the names of the placeholders", l.rows[i].Line, l.rows[i].Text, l.rows[l.top].Line)
		}
	}
	for i, row := range l.rows[:l.top] {
		if !l.isBlank(i) {
			l.warn("the table begins in line %d, so the text above it is left out, from line %d, %.100q", l.rows[l.top].Line, row.Line, row.Text)
			break
		}
	}
	l.rows = l.rows[l.top:]
	return nil
}
