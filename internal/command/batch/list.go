package batch

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/tandem-actors/tandem/internal/command/cli"
)

// MaxList is how many bytes a list may have.
//
// Limit (runs): List of `--each`: {bytes}. The command fails, and nothing runs.
const MaxList = 1 << 30

// An Item is one line of a list, which becomes one job. A row of CSV may have several lines.
type Item struct {
	Text string
	Line int // The number of the line, from 1. Blank lines count.
}

// lastLine returns the number of the line in which the item ends.
func (item Item) lastLine() int {
	return item.Line + max(strings.Count(item.Text, "\n"), strings.Count(item.Text, "\r"))
}

const byteOrderMark = "\ufeff"

const (
	hintConvert = "or convert it, like: iconv -f windows-1252 -t utf-8 FILE"
	hintBytes   = `to pass the bytes as they are: tr '\n' '\0' <FILE | tandem exec --each - -0 ...`
)

// isFile reports whether text names a file here. Then its spaces and odd bytes are meant.
func isFile(text string) bool {
	_, err := os.Lstat(text)
	return err == nil
}

// isLegacy reports whether text may be in a legacy encoding, whose letters a job would get as other ones.
func isLegacy(text string) bool { return !utf8.ValidString(text) && !isFile(text) }

// readLines returns the items of a list without columns.
func (s *splitter) readLines(text string, nul bool) ([]Item, error) {
	items, err := parseLines(text, nul)
	if err != nil {
		return nil, cli.Errorf(cli.Usage, hintEncoding, "%w", err)
	}
	// If tabs separate fields, a tab at either end of a line stands beside an empty one, which the job counts.
	hasFields := slices.ContainsFunc(items, func(item Item) bool { return strings.Contains(strings.TrimSpace(item.Text), "\t") })
	for i, item := range items {
		line := s.trim(item.Text)
		isRow := hasFields && strings.Contains(line, "\t")
		unpads := s.unpads && !isRow
		if bare := strings.TrimSpace(line); unpads && bare != line && !isFile(line) {
			line = bare
		}
		if !nul && isLegacy(line) {
			return nil, cli.Errorf(cli.Usage, "save the list as UTF-8, "+hintConvert+"; "+hintBytes, "line %d: %.100q is not valid UTF-8", item.Line, line)
		}
		items[i].Text = line
	}
	return items, nil
}

// parseLines splits a list into its lines, which may end as on any system, and leaves out the blank ones. If nul is set,
// items end with a zero byte instead, and only empty ones are left out.
func parseLines(text string, nul bool) ([]Item, error) {
	end := "\n"
	switch {
	case nul:
		end = "\x00"
	case !strings.Contains(text, "\n"):
		end = "\r"
	}
	items, number := make([]Item, 0, strings.Count(text, end)+1), 0
	for line := range strings.SplitSeq(text, end) {
		number++
		if !nul {
			// Files that were joined with cat have a byte order mark in the middle.
			if line = strings.TrimPrefix(strings.TrimRight(line, "\r"), byteOrderMark); strings.TrimSpace(line) == "" {
				continue
			}
			if strings.Contains(line, "\x00") {
				return nil, errZeroByte(number)
			}
		}
		if line != "" {
			items = append(items, Item{line, number})
		}
	}
	return items, nil
}

// parseRows splits a list with columns into its non-blank rows. There, a carriage return always ends a line. If
// hasQuotes is set, a line break between quotes does not end the row. A stray quote makes a long row, which fails when
// it is split.
func parseRows(text string, nul, hasQuotes bool) ([]Item, error) {
	if nul {
		return parseLines(text, nul)
	}
	rows := make([]Item, 0, strings.Count(text, "\n")+1)
	start := 0
	startLine := 1
	line := 1
	inQuotes := false
	endRow := func(end int) {
		if row := strings.TrimPrefix(text[start:end], byteOrderMark); strings.TrimSpace(row) != "" {
			rows = append(rows, Item{row, startLine})
		}
	}
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case 0:
			return nil, errZeroByte(line)
		case '"':
			inQuotes = hasQuotes && !inQuotes
		case '\r', '\n':
			end := i
			for strings.HasPrefix(text[i:], "\r\r") || strings.HasPrefix(text[i:], "\r\n") {
				i++
			}
			line++
			if text[i] == '\r' {
				line += i - end
			}
			if !inQuotes {
				endRow(end)
				start, startLine = i+1, line
			}
		}
	}
	endRow(len(text))
	return rows, nil
}

func errZeroByte(line int) error {
	return fmt.Errorf("line %d has a zero byte, which no argument can have", line)
}
