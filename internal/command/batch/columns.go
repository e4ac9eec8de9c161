package batch

import (
	"bufio"
	"cmp"
	"encoding/csv"
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/tandem-actors/tandem/internal/command/cli"
)

// A Format says how the lines of a list are split into columns. The fields are the flags of GNU parallel. With the zero
// value, a list has no columns.
type Format struct {
	Colsep string // A regular expression, or with CSV one character. If empty, a comma with CSV, and else a tab.
	CSV    bool   // Cells may be in double quotes.
	Header bool   // The first row names the columns.
	Trim   string // The ends of a cell that lose their white space: n, l, r, lr or rl. If empty, lr with Colsep, else lr outside of quotes.

	AllRows bool // Each row below the header is a job, even one like a title, units or totals. GNU parallel lacks this flag.
}

// hasColumns reports whether lines are split.
func (f Format) hasColumns() bool { return f.Colsep != "" || f.CSV || f.Header }

// A splitter splits rows into cells. It is safe for concurrent use.
type splitter struct {
	sep         string         // The separator, unless pattern is set.
	pattern     *regexp.Regexp // The separator, if it is no fixed text.
	isCSV       bool
	left, right bool // Trim these ends of each cell.
	unpads      bool // White space around a cell is no part of it, unless it is in quotes.
	width       int  // If not 0, the cells after that many are left out.
}

// splitter returns the splitter for f, or a usage error.
func (f Format) splitter() (splitter, error) {
	trim := f.Trim
	switch {
	case !slices.Contains([]string{"", "n", "l", "r", "lr", "rl"}, trim):
		return splitter{}, cli.Errorf(cli.Usage, "give l for the left end of each cell, r for the right one, lr for both, or n for none", "--trim %.40q: no such ends", trim)
	case trim == "" && f.Colsep != "":
		trim = "lr"
	}
	s := splitter{sep: "\t", isCSV: f.CSV, left: strings.Contains(trim, "l"), right: strings.Contains(trim, "r")}
	s.unpads = trim == "" || s.left && s.right
	switch {
	case f.CSV && utf8.RuneCountInString(f.Colsep) <= 1:
		s.sep = cmp.Or(f.Colsep, ",")
	case f.Colsep != "":
		hint := "--colsep is a regular expression in the syntax of Go, not of Perl; for this very text, give --colsep " + cli.Quote(regexp.QuoteMeta(f.Colsep))
		pattern, err := regexp.Compile(f.Colsep)
		switch {
		case err != nil:
			return s, cli.Errorf(cli.Usage, hint, "--colsep %.40q: %w", f.Colsep, err)
		case pattern.MatchString(""):
			return s, cli.Errorf(cli.Usage, hint, "--colsep %.40q also matches where there is no separator", f.Colsep)
		case f.Colsep == ".":
			return s, cli.Errorf(cli.Usage, hint, "--colsep . matches every character")
		}
		var isFixed bool
		if s.sep, isFixed = pattern.LiteralPrefix(); !isFixed || strings.HasPrefix(f.Colsep, "^") {
			s.sep, s.pattern = "", pattern
		}
	}
	if f.CSV && !isCSVSeparator(s.sep) {
		return s, cli.Errorf(cli.Usage, `give one character like ';' or '\t', or leave out --csv`, "--colsep %.40q cannot separate the cells of --csv", f.Colsep)
	}
	return s, nil
}

func isCSVSeparator(sep string) bool {
	return utf8.RuneCountInString(sep) == 1 && !strings.ContainsAny(sep, "\"\r\n\x00\ufffd")
}

// isSeparator reports whether s splits rows at text.
func (s *splitter) isSeparator(text string) bool {
	return text == s.sep || s.pattern != nil && s.pattern.MatchString(text)
}

// whiteSpace is what GNU parallel trims.
const whiteSpace = " \t\n\v\f\r"

// split returns the cells of row, of which there is at least one. Only CSV can have an error.
func (s *splitter) split(row string) (cells []string, err error) {
	hasQuotes := s.isCSV && strings.Contains(row, `"`)
	switch {
	case s.pattern != nil:
		cells = s.pattern.Split(row, -1)
	case hasQuotes && s.unpads:
		cells, err = s.unquote(s.unpad(row))
	case hasQuotes:
		cells, err = s.unquote(row)
	default:
		cells = strings.Split(row, s.sep)
	}
	if s.width > 0 {
		cells = cells[:min(len(cells), s.width)]
	}
	for i := range cells {
		if s.unpads && !hasQuotes {
			cells[i] = strings.TrimSpace(cells[i])
		}
		cells[i] = s.trim(cells[i])
	}
	return cells, err
}

// trim removes the white space that the flags name.
func (s *splitter) trim(text string) string {
	if s.left {
		text = strings.TrimLeft(text, whiteSpace)
	}
	if s.right {
		text = strings.TrimRight(text, whiteSpace)
	}
	return text
}

// unpad removes the white space around the cells of a row of CSV, which package csv allows only before a quote.
func (s *splitter) unpad(row string) string {
	parts := strings.Split(row, `"`)
	for i := 0; i < len(parts); i += 2 { // These are outside of quotes.
		isBetweenQuotes := i > 0 && i < len(parts)-1
		if cells := strings.Split(parts[i], s.sep); len(cells) > 1 || !isBetweenQuotes { // "a" "b" must not become "a""b".
			parts[i] = strings.Join(trimmed(cells), s.sep)
		}
	}
	return strings.Join(parts, `"`)
}

// csvBuffers saves a new buffer for each row. A list keeps only the text of its rows, so each is split several times.
var csvBuffers = sync.Pool{New: func() any { return bufio.NewReader(nil) }}

var errLineBreak = errors.New("a line break is outside of quotes")

// unquote returns the cells of a row of CSV.
func (s *splitter) unquote(row string) ([]string, error) {
	buffer := csvBuffers.Get().(*bufio.Reader)
	defer csvBuffers.Put(buffer)
	buffer.Reset(strings.NewReader(row))
	r := csv.NewReader(buffer)
	r.Comma, _ = utf8.DecodeRuneInString(s.sep)
	r.TrimLeadingSpace = s.left && strings.TrimSpace(s.sep) != "" // It would also remove a separator that is white space.
	cells, err := r.Read()
	if err == nil && r.InputOffset() < int64(len(row)) {
		return nil, errLineBreak
	}
	return cells, err
}

// identity returns texts that differ for formats that split a list differently.
func (f Format) identity() []string {
	return []string{f.Colsep, strconv.FormatBool(f.CSV), strconv.FormatBool(f.Header), f.Trim}
}
