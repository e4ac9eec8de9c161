package batch

import (
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/tandem-actors/tandem/internal/codec/value"
)

// A piece is a part of a template's text: a placeholder, or text that stays.
type piece struct {
	text string
	kind pieceKind
	// For oneColumn, column counts from 1, or back from -1. No row has a column 0.
	column int
	part   string // The part of a path that the placeholder takes: one of parts.
	isName bool   // The header has the text of the placeholder.
	// before is the text before the piece, and rest the text from its beginning on.
	before, rest string
}

type pieceKind int

const (
	plainText   pieceKind = iota
	otherBraces           // Text in braces that is no placeholder, and that stays.
	allColumns            // {} and its variants. A line without columns is one column.
	oneColumn             // {1}, {name} and their variants.
	jobNumber             // {#}.
)

func (p piece) isPlaceholder() bool { return p.kind >= allColumns }

// isVariable reports whether the piece is like the braces of ${PATH}.
func (p piece) isVariable() bool { return strings.HasSuffix(p.before, "$") }

// inner returns the text between the braces.
func (p piece) inner() string { return p.text[1 : len(p.text)-1] }

// parts are the ends of placeholders that select a part of a path. The longest that fits comes first.
var parts = []string{"//", "/.", "/", ".", ""}

// cutPart splits the text of a placeholder into the column and the part.
func cutPart(inner string) (column, part string) {
	part = parts[slices.IndexFunc(parts, func(part string) bool { return strings.HasSuffix(inner, part) })]
	return strings.TrimSuffix(inner, part), part
}

// columnNumber returns the number in a placeholder like {2} or {-1}, given without its braces and its part.
func columnNumber(text string) (n int, ok bool) {
	text = strings.TrimRight(text, " ")
	if digits := strings.TrimPrefix(text, "-"); digits == "" || strings.Trim(digits, "0123456789") != "" {
		return 0, false
	}
	n, _ = strconv.Atoi(text) // A number out of range becomes the nearest one, which no row has either.
	return max(n, -math.MaxInt), true
}

// braces returns what text means, which is in braces and has no others.
func (t *Template) braces(text string) piece {
	p := piece{text: text, kind: otherBraces}
	inner := p.inner()
	for _, part := range slices.Backward(parts) { // A name may end like a part, as "No." does.
		if name, ok := strings.CutSuffix(inner, part); ok && name != "" && slices.Contains(t.names, name) {
			return piece{text: text, kind: oneColumn, column: slices.Index(t.names, name) + 1, part: part, isName: true}
		}
	}
	column, part := cutPart(inner)
	switch n, isNumber := columnNumber(column); {
	case inner == "#":
		p.kind = jobNumber
	case column == "":
		p.kind, p.part = allColumns, part
	case isNumber && t.Format.hasColumns():
		p.kind = oneColumn
		p.column = n
		p.part = part
	}
	return p
}

// pieces returns the pieces of text in order.
func (t *Template) pieces(text string) iter.Seq[piece] {
	return func(yield func(piece) bool) {
		for at := 0; at < len(text); {
			p, size := t.firstPiece(text[at:])
			p.before = text[:at]
			if named, ok := t.respelled[p.text]; ok && p.kind == otherBraces && !p.isVariable() {
				named.before = p.before
				p = named
			}
			p.rest = text[at:]
			at += size
			if !yield(p) {
				return
			}
		}
	}
}

// firstPiece returns the piece with which text begins, and how many bytes it takes.
func (t *Template) firstPiece(text string) (p piece, size int) {
	open := strings.IndexByte(text, '{')
	switch isEscaped := t.Escape != "" && open >= 0 && strings.HasSuffix(text[:open], t.Escape); {
	case open < 0:
		return piece{text: text}, len(text)
	case isEscaped:
		return piece{text: text[:open-len(t.Escape)] + "{"}, open + 1
	case open > 0:
		return piece{text: text[:open]}, open
	}
	if end := 1 + strings.IndexAny(text[1:], "{}"); text[end] == '}' {
		return t.braces(text[:end+1]), end + 1
	}
	return piece{text: "{"}, 1
}

func (t *Template) hasPlaceholder(text string) bool {
	for p := range t.pieces(text) {
		if p.isPlaceholder() {
			return true
		}
	}
	return false
}

// An input is what placeholders stand for in one job. It has all columns that its template uses.
type input struct {
	*Template
	cells []string // Without columns, the line.
	seq   int      // The number of the job in the list, from 1.
}

// get returns the texts for a piece. Only {} and its variants can have several.
func (in input) get(p piece) []string {
	cells := in.cells
	switch {
	case !p.isPlaceholder():
		return []string{p.text}
	case p.kind == jobNumber:
		return []string{strconv.Itoa(in.seq)}
	case p.kind == oneColumn && p.column > 0:
		cells = cells[p.column-1:][:1]
	case p.kind == oneColumn:
		cells = cells[len(cells)+p.column:][:1]
	}
	if p.part == "" {
		return cells
	}
	texts := make([]string, len(cells))
	for i, cell := range cells {
		texts[i] = partOf(cell, p.part)
	}
	return texts
}

func partOf(path, part string) string {
	switch part {
	case ".":
		return withoutExtension(path)
	case "/":
		return baseName(path)
	case "//":
		return dirName(path)
	}
	return withoutExtension(baseName(path))
}

func baseName(path string) string { return path[strings.LastIndexByte(path, '/')+1:] }

func withoutExtension(path string) string {
	if i := strings.LastIndexAny(path, "./"); i >= 0 && path[i] == '.' {
		return path[:i]
	}
	return path
}

// dirName is dirname(1). Unlike [path.Dir], it keeps "./" and "..".
func dirName(path string) string {
	trimmed := strings.TrimRight(path, "/")
	switch dir := strings.TrimRight(strings.TrimSuffix(trimmed, baseName(trimmed)), "/"); {
	case dir != "":
		return dir
	case strings.HasPrefix(path, "/"):
		return "/"
	}
	return "."
}

// words replaces the placeholders of texts. As in GNU parallel, {} begins a new word for each further column. If quote
// is not nil, each replacement passes through it.
func (in input) words(texts []string, quote func(string) string) []string {
	words := slices.Grow(texts[:0:0], len(texts))
	for _, text := range texts {
		word := ""
		for p := range in.pieces(text) {
			for i, s := range in.get(p) {
				if i > 0 {
					words, word = append(words, word), ""
				}
				if quote != nil && p.isPlaceholder() {
					s = quote(s)
				}
				word += s
			}
		}
		words = append(words, word)
	}
	return words
}

// text replaces the placeholders of a text that must stay one. {} has a space between the columns.
func (in input) text(text string) string {
	if !strings.Contains(text, "{") {
		return text
	}
	return strings.Join(in.words([]string{text}, nil), " ")
}

// json replaces the placeholders of a JSON text. Within a string, a replacement is text. Elsewhere it must be a JSON
// value itself, so that a line can never change the structure around it.
func (in input) json(text string) (value.JSON, error) {
	var filled []byte
	inString, afterBackslash := false, false
	for p := range in.pieces(text) {
		switch s := strings.Join(in.get(p), " "); {
		case !p.isPlaceholder():
			for _, c := range []byte(s) {
				inString, afterBackslash = inString != (c == '"' && !afterBackslash), c == '\\' && !afterBackslash
			}
			filled = append(filled, s...)
		case afterBackslash:
			return nil, fmt.Errorf("not JSON: a single backslash is before %s", p.text)
		case !utf8.ValidString(s):
			return nil, errors.New("not valid UTF-8, which JSON needs")
		case inString:
			quoted := value.Text(s)
			filled = append(filled, quoted[1:len(quoted)-1]...)
		default:
			v, err := value.ParseJSON([]byte(s))
			if err != nil {
				return nil, fmt.Errorf("%s is outside of quotes, so it must be JSON: %w", p.text, err)
			}
			filled = append(filled, v...)
		}
	}
	return value.ParseJSON(filled)
}
