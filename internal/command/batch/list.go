package batch

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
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

const byteOrderMark = "\ufeff"

// ParseList splits a list into its lines, and leaves out the blank ones. Lines may end as on any system, and the list
// may be UTF-16. All other bytes stay as they are, because a file's name may have spaces at its ends, or another
// encoding. If nul is set, items end with a zero byte instead, and only empty ones are left out.
func ParseList(data []byte, nul bool) ([]Item, error) {
	text, err := decode(data, nul)
	if err != nil {
		return nil, err
	}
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
func parseRows(data []byte, nul, hasQuotes bool) ([]Item, error) {
	if nul {
		return ParseList(data, nul)
	}
	text, err := decode(data, nul)
	if err != nil {
		return nil, err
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

// decode returns the text of data, without a byte order mark.
func decode(data []byte, nul bool) (string, error) {
	var order binary.ByteOrder
	switch {
	case bytes.HasPrefix(data, []byte("\xff\xfe\x00\x00")), bytes.HasPrefix(data, []byte("\x00\x00\xfe\xff")):
		return "", errors.New("it is UTF-32")
	case bytes.HasPrefix(data, []byte("\xff\xfe")):
		order, data = binary.LittleEndian, data[2:]
	case bytes.HasPrefix(data, []byte("\xfe\xff")):
		order, data = binary.BigEndian, data[2:]
	case !nul && len(data)%2 == 0 && bytes.HasSuffix(data, []byte("\n\x00")): // UTF-16 without a mark ends like this.
		order = binary.LittleEndian
	default:
		return strings.TrimPrefix(string(data), byteOrderMark), nil
	}
	text := make([]byte, 0, len(data)/2)
	for ; len(data) >= 2; data = data[2:] {
		r := rune(order.Uint16(data))
		if utf16.IsSurrogate(r) {
			if len(data) < 4 {
				break
			}
			if r = utf16.DecodeRune(r, rune(order.Uint16(data[2:]))); r == utf8.RuneError {
				break
			}
			data = data[2:]
		}
		text = utf8.AppendRune(text, r)
	}
	if len(data) > 0 {
		return "", fmt.Errorf("line %d is not valid UTF-16", bytes.Count(text, []byte("\n"))+1)
	}
	return string(text), nil
}
