package web

import (
	"errors"
	"net/http/httptest"
	"strings"
	"testing"
)

// The kinds of events come from other nodes, too. One event stays one.
func TestStream_kindIsNoMarkup(t *testing.T) {
	w := httptest.NewRecorder()
	if err := NewStream(w, false).Send("odd\ndata: 1\r\n\revent: end", "", 2); err != nil {
		t.Fatal(err)
	}
	if got, want := w.Body.String(), "event: odd data: 1   event: end\ndata: 2\n\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestStreamOf_readsHeadersAsTheyAreWritten(t *testing.T) {
	for header, want := range map[string]string{
		"":                                        "",
		"*/*":                                     "",
		JSON:                                      "",
		"text/event-stream":                       SSE,
		"Text/Event-Stream":                       SSE,
		"text/html, text/event-stream;q=0.5":      SSE,
		"text/event-stream; charset=utf-8":        SSE,
		"text/event-stream;q=0":                   "",
		"text/event-stream ; Q=0.000, */*":        "",
		"text/event-streams":                      "",
		"Application/X-NDJSON; charset=utf-8":     Lines,
		"text/event-stream,application/x-ndjson":  Lines,
		"application/x-ndjson, text/event-stream": Lines,
		"application/x-ndjson;q=0.5, text/event-stream":          SSE,
		"text/event-stream;q=0.1, application/x-ndjson;q=0":      SSE,
		"application/x-ndjson;q=nonsense, text/event-stream;q=1": Lines,
	} {
		if got := StreamOf(header); got != want {
			t.Errorf("%q asks for %q, want %q", header, got, want)
		}
	}
}

func TestStream_rawFramesKeepTheirOrder(t *testing.T) {
	w := httptest.NewRecorder()
	s := NewFrames(w)
	large := strings.Repeat("x", 2*writePart)
	err := errors.Join(s.SendBytes(1, []byte("a")), s.Send("", "", 2), s.SendBytes(3, []byte(large)), s.Flush(), s.Send("", "", 4))
	if got := w.Body.String(); err != nil || got != "1\na2\n3\n"+large+"4\n" {
		t.Errorf("got %.20q, %d bytes, %v", got, len(got), err)
	}
}

func TestStream_theOnlyEventGivesTheResponseALength(t *testing.T) {
	w := httptest.NewRecorder()
	err := NewFrames(w).SendOnly(1, 2, []byte("\xff\n"))
	if length := w.Result().ContentLength; err != nil || w.Body.String() != "1\n\xff\n" || length != 4 {
		t.Errorf("got %q with the length %d, %v", w.Body, length, err)
	}
}

func TestQuality_mostSpecificRangeCounts(t *testing.T) {
	t.Parallel()
	for accept, want := range map[string]float64{
		"": 0, "text/*": 0, JSON: 1, "*/*;q=0.2": 0.2, "*/*, application/*;q=0.5": 0.5, JSON + ";q=0, */*": 0,
	} {
		if got := Quality(accept, JSON); got != want {
			t.Errorf("%q gives JSON %v, want %v", accept, got, want)
		}
	}
}

func TestFormatOf_framesWinIfNamedAndNotOutweighed(t *testing.T) {
	t.Parallel()
	for accept, want := range map[string]string{
		"*/*": "", Frames: Frames, Frames + ";q=0": "", Lines + ", " + Frames: Frames, Frames + ";q=0.5, " + SSE: SSE,
	} {
		if got := FormatOf(accept); got != want {
			t.Errorf("%q asks for %q, want %q", accept, got, want)
		}
	}
}

func TestStream_embedsOnlyOneLineOfJSON(t *testing.T) {
	t.Parallel()
	for value, isValid := range map[string]bool{
		`[1,2]`: true, `[1, 2]`: true, `"a\nb"`: true,
		"": false, "[1,": false, "[1,\n2]": false, "1\r": false, `1,"n":2`: false,
	} {
		w, want := httptest.NewRecorder(), ""
		if isValid {
			want = "id: 7\nevent: item\n" + `data: {"n":1,"value":` + value + "}\n\n"
		}
		err := NewStream(w, false).SendWith("item", "7", map[string]int{"n": 1}, "value", []byte(value))
		if (err == nil) != isValid || w.Body.String() != want {
			t.Errorf("%q: got %q, %v, want %q", value, w.Body, err, want)
		}
	}
}

func TestStream_sentEventsDoNotOvertakeAppendedOnes(t *testing.T) {
	t.Parallel()
	w := httptest.NewRecorder()
	s := NewStream(w, true)
	err := errors.Join(s.Append("", "", func(text []byte) []byte { return append(text, '1') }), s.Send("", "", 2), s.End())
	if err != nil || w.Body.String() != "1\n2\n" {
		t.Errorf("got %q, %v", w.Body, err)
	}
}
