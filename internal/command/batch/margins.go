package batch

import (
	"cmp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/tandem-actors/tandem/internal/command/cli"
)

// This file finds what a spreadsheet has around its data: titles, units, notes and empty columns. One odd trait never
// counts, because real data has those. A row is left out if it can hardly be a job, and refused if it may be either.

// maxHeading is how many rows of titles, names and units may be above the data.
const maxHeading = 10

const hintAllRows = "if it is a job, add --all-rows; otherwise remove the line"

// errAmbiguous returns the error for a row that may or may not be a job.
func errAmbiguous(row Item, hint, cause string) error {
	return cli.Errorf(cli.Usage, hint, "line %d, %.100q: %s", row.Line, row.Text, cause)
}

// leaveOut says that row is no job.
func (t *table) leaveOut(row Item, what string) {
	t.once(what, "line %d, %.100q, is left out, like any other %s; to run it, add --all-rows", row.Line, row.Text, what)
}

// follows reports whether item begins in the line after above.
func (item Item) follows(above Item) bool { return item.Line == above.lastLine()+1 }

// onlyJobs returns the rows that are jobs, of those that are neither empty nor the header.
func (t *table) onlyJobs(rows []Item) (jobs []Item, err error) {
	if t.Format.AllRows || t.nul || len(rows) == 0 { // With zero bytes, a program has written the list.
		return rows, nil
	}
	if err := t.checkHeaderIsNoTitle(rows); err != nil {
		return nil, err
	}
	if rows, err = t.withoutTitle(rows); err != nil {
		return nil, err
	}
	if rows, err = t.withoutUnits(rows); err != nil {
		return nil, err
	}
	return t.withoutTotals(rows)
}

// checkHeaderIsNoTitle refuses a header that no placeholder names, if it is set off like a title and the row below it
// could be the header.
func (t *table) checkHeaderIsNoTitle(rows []Item) error {
	if !t.Format.Header || t.usesNames() || t.hasNumber(rows[0]) {
		return nil
	}
	top := t.rows[0]
	isDoubleSpaced := len(rows) > 1 && !rows[1].follows(rows[0])
	if isApart := !rows[0].follows(top) && !isDoubleSpaced; isApart || top.isComment() {
		return errAmbiguous(top, "if it is the header, add --all-rows; "+hintTitle(rows[0].Line), "this may be the header or a title")
	}
	return nil
}

func (t *table) hasNumber(row Item) bool { return slices.ContainsFunc(t.cells(row), isNumber) }

// isLone reports whether only the first cell of row has text.
func (t *table) isLone(row Item) bool { return isEmpty(t.cells(row)[1:]) }

// withoutTitle looks at the rows with a single cell that are above or below a table whose other rows all have more.
func (t *table) withoutTitle(rows []Item) ([]Item, error) {
	top, end := 0, len(rows)
	for top < end && t.isLone(rows[top]) {
		top++
	}
	for end > top && t.isLone(rows[end-1]) {
		end--
	}
	sample := rows[top:min(end, top+sampleRows)]
	if len(sample) == 0 || slices.ContainsFunc(sample, t.isLone) {
		return rows, nil
	}
	isBlock := len(sample) > 1 && rows[end-1].follows(rows[end-2])
	if isBlock && end < len(rows) && !rows[end].follows(rows[end-1]) {
		return nil, errAmbiguous(rows[end], hintAllRows, "this may be a note, because it has one cell and stands apart from the table")
	}
	if top == 0 || top > maxHeading || t.Format.Header {
		return rows, nil
	}
	isWide := !slices.ContainsFunc(sample, func(row Item) bool { return filled(t.cells(row)) < 3 })
	switch isApart := !rows[top].follows(rows[top-1]); {
	case isWide && len(sample) > 1 && t.hasEmptyCellsAbove(rows[top]):
		t.leaveOut(rows[0], "title")
		return rows[top:], nil
	case isApart, isWide && len(sample) > 2:
		return nil, errAmbiguous(rows[0], hintAllRows, "this may be a title, because it has one cell and the rows of the table have more")
	}
	return rows, nil
}

// hasEmptyCellsAbove reports whether the row above this one, which is not the first, has only separators. That is how a
// spreadsheet saves an empty row, while people type an empty line.
func (t *table) hasEmptyCellsAbove(row Item) bool {
	i, _ := slices.BinarySearchFunc(t.rows, row, func(a, b Item) int { return cmp.Compare(a.Line, b.Line) })
	return isEmpty(t.cells(t.rows[i-1]))
}

// withoutUnits looks at the rows above the first one that has a number.
func (t *table) withoutUnits(rows []Item) ([]Item, error) {
	top := slices.IndexFunc(rows[:min(len(rows), maxHeading)], t.hasNumber)
	if top <= 0 {
		return rows, nil
	}
	below := newSummary(len(t.first))
	for _, row := range rows[top:min(len(rows), top+sampleRows)] {
		below.add(t.cells(row))
	}
	hint := hintAllRows
	if !t.Format.Header {
		hint = "if it names the columns, add --header; " + hint
	}
	for _, row := range rows[:top] {
		switch h := below.asHeading(t.cells(row)); {
		case t.Format.Header && row == rows[0] && h.isUnits():
			t.leaveOut(row, "row of units")
			rows = rows[1:]
		case h.mayBeHeading():
			return nil, errAmbiguous(row, hint, "this may be a row of names or units, because it has text where the rows below have numbers")
		case len(h.words) > 0 && !t.Format.Header:
			t.once("header", "line %d has %.40q where the rows below have numbers; if it names the columns, add --header", row.Line, h.words[0])
		}
	}
	return rows, nil
}

// A heading is a row without numbers, compared with the rows below it.
type heading struct {
	words    []string // Its texts in the columns of numbers.
	brackets int      // How many of them are like (kg) or [m].
	hasDash  bool     // A column of numbers has a dash, which stands for no unit.
	hasText  bool     // Another column has text, as in a job.
	hasGap   bool     // Another column has none, unlike in all rows below.
}

func (s *summary) asHeading(cells []string) (h heading) {
	for i, cell := range trimmed(cells[:min(len(cells), len(s.columns))]) {
		first, _ := utf8.DecodeRuneInString(cell)
		isInBrackets := len(cell) > 2 && slices.Contains([]string{"()", "[]"}, cell[:1]+cell[len(cell)-1:])
		switch column := s.columns[i]; {
		case column.numbers < 2 || column.texts > 0:
			h.hasGap = h.hasGap || isDash(cell) && column.filled == s.rows
			h.hasText = h.hasText || !isDash(cell) && !isInBrackets
		case isDash(cell):
			h.hasDash = h.hasDash || cell != ""
		case isMissing(cell) || unicode.IsDigit(first): // A value, like n/a or 64k.
			return heading{}
		default:
			h.words = append(h.words, cell)
			if isInBrackets {
				h.brackets++
			}
		}
	}
	return h
}

// isUnits reports whether the row has nothing that a job could use.
func (h heading) isUnits() bool {
	hasMarks := h.brackets > 0 || h.hasDash && h.hasGap
	return hasMarks && !h.hasText && h.brackets == len(h.words)
}

// mayBeHeading reports whether the row differs from the others by more than a word like "auto" in place of numbers.
func (h heading) mayBeHeading() bool {
	if h.hasText {
		return h.brackets > 0 || len(slices.Compact(slices.Clone(h.words))) > 1
	}
	return len(h.words) > 1 || len(h.words) == 1 && h.hasGap
}

// isDash reports whether a trimmed cell is empty, or has only dashes.
func isDash(cell string) bool { return strings.Trim(cell, "-–—") == "" }

// dropEmptyColumns ends the rows before the columns that have neither a name nor a cell, unless a placeholder has their
// number. A spreadsheet saves such columns if they have ever been used.
func (t *table) dropEmptyColumns() error {
	if t.nul || t.splitter.pattern != nil { // No spreadsheet has written that.
		return nil
	}
	_, width := t.widest()
	for _, row := range t.rows {
		cells, err := t.splitter.split(row.Text)
		isUneven := len(cells) != len(t.first) && !isEmpty(cells)
		if err != nil || isUneven {
			return nil //nolint:nilerr // readRows reports it.
		}
		if !t.Format.Header && strings.HasSuffix(row.Text, `""`) { // The empty cell is meant.
			return nil
		}
		for i, cell := range cells {
			if cell != "" {
				width = max(width, i+1)
			}
		}
		if width >= len(t.first) {
			return nil
		}
	}
	for p := range t.allPieces() {
		if p.column < 0 && !t.Format.Header {
			return errAmbiguous(t.rows[0], "count the columns from the left, like {1}", "each row ends with a separator, so "+p.text+" may or may not count the empty column")
		}
	}
	t.splitter.width, t.first = width, t.first[:width]
	return nil
}
