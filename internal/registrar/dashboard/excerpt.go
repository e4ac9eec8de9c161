package dashboard

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/tandem-actors/tandem/internal/job/runs"
)

// Limits of an excerpt.
const (
	maxExcerpt = 512 << 10 // Bytes of all pieces. The last one may exceed that, and has at most as many itself.
	pieceCost  = 40        // What each piece adds to its text.
	tailLines  = 2000      // How many lines the end of a log has.
)

// errFull says that an excerpt takes no more frames.
var errFull = errors.New("the excerpt is full")

// An excerpt is a part of a log, as text. It does no I/O.
type excerpt struct {
	Pieces   []piece  `json:"pieces"`
	After    position `json:"after"`
	More     bool     `json:"more"`
	Over     bool     `json:"over"`
	Gone     bool     `json:"gone,omitempty"`
	LacksEnd bool     `json:"lacks_end,omitempty"` // The work was lost, perhaps with its last output.
	Skipped  bool     `json:"skipped,omitempty"`
	Doubt    string   `json:"doubt,omitempty"` // Why the log cannot be read now.

	isTail       bool   // When it is full, it drops its first pieces, and does not refuse further ones.
	framesBefore uint64 // The frames of the attempt have higher numbers.
	size, lines  int
}

// A piece is a frame as text, or a gap.
type piece struct {
	Seq  uint64 `json:"seq"`
	Kind string `json:"kind"`
	Text string `json:"text"`
}

const kindGap = "gap"

var kindNames = map[runs.Kind]string{runs.Value: "value", runs.Stdout: "stdout", runs.Stderr: "stderr"}

// add appends a frame of output as text. A full excerpt returns errFull, unless it shows the tail of the log, which
// drops its oldest text instead. A tail is marked as Skipped if it starts after the attempt's first frame, or reaches
// its limit of lines.
//
// A UTF-8 character may be split between frames, so its first bytes are held back for the next frame of the same
// stream. An oversized frame is truncated.
func (e *excerpt) add(f runs.Frame) error {
	if e.size >= maxExcerpt && !e.isTail {
		return errFull
	}
	text := f.Text()
	if e.isTail {
		e.lines += bytes.Count(text, []byte("\n"))
		// e.After is the position after the last frame added, so its number is 0 for the excerpt's first frame. Frames
		// are numbered across all attempts of a run, and this attempt begins after framesBefore.
		beginsLate := e.After.seq == 0 && f.Seq > e.framesBefore+1
		e.Skipped = e.Skipped || beginsLate || e.lines >= tailLines
	}
	if f.Kind == runs.Stdout || f.Kind == runs.Stderr {
		// Index 0 is standard output, and 1 is standard error.
		partial := &e.After.partialRunes[f.Kind-runs.Stdout]
		text = slices.Concat([]byte(*partial), text)
		whole := wholeCharacters(text)
		text, *partial = text[:whole], string(text[whole:])
	}
	if len(text) > maxExcerpt {
		whole := wholeCharacters(text[:maxExcerpt])
		text = fmt.Appendf(text[:whole:whole], " … [the saved log has %d more bytes here]\n", len(text)-whole)
	}
	e.After.seq = f.Seq
	if len(text) > 0 {
		e.put(piece{f.Seq, kindNames[f.Kind], strings.ToValidUTF8(string(text), "\uFFFD")})
	}
	return nil
}

// addGap notes that the frames up to the number to are no longer kept, or returns errFull. A gap adds nothing to the
// size, because it may stand for the lost start of a frame. The rest then follows under the same number, and must be in
// this excerpt, since the next one begins after that number. An excerpt of the log's tail is never full, because it
// drops its oldest pieces instead.
func (e *excerpt) addGap(_, to uint64) error {
	if e.size >= maxExcerpt && !e.isTail {
		return errFull
	}
	// Continue after the gap, and tell the page that output is missing.
	e.After, e.Gone = position{seq: to}, true
	e.Pieces = append(e.Pieces, piece{Seq: to, Kind: kindGap})
	return nil
}

// put appends p. An excerpt of the log's tail then drops its oldest pieces until it fits, but always keeps the newest.
// Gaps do not count toward the size. pieceCost is the overhead of a piece besides its text, and Skipped tells the page
// that earlier output is left out.
func (e *excerpt) put(p piece) {
	e.Pieces, e.size = append(e.Pieces, p), e.size+pieceCost+len(p.Text)
	for e.isTail && e.size > maxExcerpt && len(e.Pieces) > 1 {
		if e.Pieces[0].Kind != kindGap {
			e.size -= pieceCost + len(e.Pieces[0].Text)
		}
		e.Pieces[0] = piece{} // Let the garbage collector free the text.
		e.Pieces, e.Skipped = e.Pieces[1:], true
	}
}

// finish marks the end of the log. A UTF-8 character that is still incomplete becomes a replacement character. If
// lacksEnd is set, later output may be lost.
func (e *excerpt) finish(lacksEnd bool) {
	// e.After is the position after the last frame. It has the incomplete bytes of stdout (0) and stderr (1).
	for i, begun := range e.After.partialRunes {
		if begun != "" {
			e.put(piece{e.After.seq, kindNames[runs.Stdout+runs.Kind(i)], "\uFFFD"})
		}
	}
	e.After, e.Over = position{seq: e.After.seq}, true
	e.LacksEnd = lacksEnd
}

// wholeCharacters returns the length of text without an incomplete UTF-8 character at its end.
func wholeCharacters(text []byte) int {
	for i := len(text) - 1; i >= 0 && i > len(text)-utf8.UTFMax; i-- {
		if utf8.RuneStart(text[i]) && !utf8.FullRune(text[i:]) {
			return i
		}
	}
	return len(text)
}

// A position is where an excerpt ends, and the next one begins.
type position struct {
	seq          uint64    // The number of the last frame.
	partialRunes [2]string // The first bytes of a character of standard output and error, which a later frame completes.
}

// MarshalJSON encodes p as the number of its frame. If that frame ended inside a UTF-8 character, the result is a
// string like "17.e282.", which adds the pending bytes of standard output and standard error in hex.
func (p position) MarshalJSON() ([]byte, error) {
	if p.partialRunes == [2]string{} {
		return strconv.AppendUint(nil, p.seq, 10), nil
	}
	return fmt.Appendf(nil, `"%d.%x.%x"`, p.seq, p.partialRunes[0], p.partialRunes[1]), nil
}

// parsePosition parses a position in a log: a frame number, optionally followed by the hex bytes of an incomplete UTF-8
// character for stdout and for stderr, as in 17.e282. The empty text is the start of the log.
func parsePosition(text string) (p position, err error) {
	if text == "" {
		return p, nil
	}
	parts := strings.SplitN(text, ".", 1+len(p.partialRunes))
	p.seq, err = strconv.ParseUint(parts[0], 10, 64)
	for i, part := range parts[1:] {
		partial, failure := hex.DecodeString(part)
		p.partialRunes[i], err = string(partial), errors.Join(err, failure)
	}
	if err != nil || max(len(p.partialRunes[0]), len(p.partialRunes[1])) >= utf8.UTFMax {
		return p, fmt.Errorf("want 0 or the value of the last answer, not %.40q", text)
	}
	return p, nil
}
