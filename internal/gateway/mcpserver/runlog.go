package mcpserver

import (
	"context"
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/tandem-actors/tandem/internal/codec/tagged"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

// A cursor is a position in the output of a run: some whole frames, and some bytes of the text of the next one.
type cursor struct {
	frames uint64
	bytes  int
}

// String returns c as the argument from of run_status.
func (c cursor) String() string { return fmt.Sprintf("%d:%d", c.frames, c.bytes) }

// A page is a part of the output of a run.
type page struct {
	text    string
	next    cursor // where the page ends
	hasMore bool   // the run has output after the page
}

// viewOf returns the function that makes the result and the messages of run readable, if they are in the format of
// package tagged. Without the record of run, it assumes that they may be.
func viewOf(ctx context.Context, client runs.Attacher, run journal.Run) tagged.View {
	return tagged.NewView(func() bool {
		format, _ := client.Client().FormatOf(ctx, run) // It is empty after an error.
		return format == "" || format == tagged.FormatTags
	})
}

// readLog returns the page of the output of run that begins at from. If from is empty, it returns all output. If that
// is too long, it returns both ends, and says between them how to read the rest.
func readLog(ctx context.Context, client runs.Attacher, run journal.Run, shown tagged.View, from string) (page, error) {
	var start cursor
	_, _ = fmt.Sscanf(from, "%d:%d", &start.frames, &start.bytes) // The schema has checked it.
	all, err := readPage(ctx, client, run, shown, start, maxOutput)
	if err != nil || from != "" || !all.hasMore {
		return all, err
	}
	head, err := readPage(ctx, client, run, shown, start, maxOutput/2)
	if err != nil {
		return head, err
	}
	var tail []byte
	next := head.next
	view := runs.View{After: next.frames, Tail: new(uint64(tailFrames)), NoFollow: true}
	_, err = client.Attach(ctx, run, view, runs.Reader{Frame: func(f runs.Frame) error {
		tail, next = append(tail, f.Shown(shown).Text()...), cursor{frames: f.Seq}
		tail = tail[max(0, len(tail)-maxOutput/2):]
		return nil
	}})
	return page{text: fmt.Sprintf("%s\n[output is left out here; read it with from: %q]\n%s", head.text, head.next, tail), next: next}, err
}

// tailFrames is how many of the latest frames may make up the end of a long output.
const tailFrames = 1000

// errPageFull ends the reading of a page.
var errPageFull = errors.New("the page is full")

// readPage returns up to size bytes of the output of run, from start on. It cuts no character.
func readPage(ctx context.Context, client runs.Attacher, run journal.Run, shown tagged.View, start cursor, size int) (page, error) {
	var text []byte
	next := start
	_, err := client.Attach(ctx, run, runs.View{After: start.frames, NoFollow: true}, runs.Reader{
		Gap: func(from, to uint64) error {
			text, next = fmt.Appendf(text, "[%d messages are no longer kept]\n", to-from+1), cursor{frames: to}
			return nil
		},
		Frame: func(f runs.Frame) error {
			data := f.Shown(shown).Text()
			data = data[min(len(data), next.bytes):]
			room := max(0, size-len(text))
			if len(data) <= room {
				text, next = append(text, data...), cursor{frames: f.Seq}
				return nil
			}
			for back := 1; back < utf8.UTFMax && room > 0 && !utf8.RuneStart(data[room]); back++ {
				room--
			}
			text, next = append(text, data[:room]...), cursor{f.Seq - 1, next.bytes + room}
			return errPageFull
		},
	})
	if errors.Is(err, errPageFull) {
		return page{string(text), next, true}, nil
	}
	return page{string(text), next, false}, err
}
