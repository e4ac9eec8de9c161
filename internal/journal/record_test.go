package journal

import (
	"bytes"
	"strings"
	"testing"
)

func TestRunRecord_keepsTheEndOfItsOutput(t *testing.T) {
	const stdout = 2
	large := append(bytes.Repeat([]byte("x"), MaxRecordOutput), "end\n"...)
	for name, c := range map[string]struct {
		output []RunFrame
		frames int
		cut    bool
	}{
		"many frames":   {make([]RunFrame, 2*MaxRecordFrames), MaxRecordFrames, false},
		"large bytes":   {[]RunFrame{{Kind: stdout, Data: large}, {Kind: stdout, Data: large}}, 1, true},
		"a large value": {[]RunFrame{{Kind: FrameValue, Data: large}, {Kind: FrameValue, Data: []byte(`"end"`)}}, 1, false},
	} {
		r := RunRecord{Output: c.output}
		r.Trim()
		text := string(r.Text())
		if len(r.Output) != c.frames || r.Cut != c.cut || r.Frames != uint64(len(c.output)) || text != "" && !strings.HasSuffix(text, "end\n") {
			t.Errorf("%s: %d of %d frames, cut: %v, with the text %.20q", name, len(r.Output), r.Frames, r.Cut, text)
		}
	}
}

func TestRunRecord_saysWhatItLeavesOut(t *testing.T) {
	r := RunRecord{Args: make([]byte, MaxRecordArgs+1), Result: make([]byte, MaxRecordResult), Run: Run{Summary: "a\n\x1b[2J" + strings.Repeat("é", 300)}}
	r.Trim()
	if !r.NoArgs || r.Args != nil || r.NoResult || !strings.HasPrefix(r.Run.Summary, "a  [2Jé") || !strings.HasSuffix(r.Run.Summary, "é…") {
		t.Errorf("NoArgs: %v, NoResult: %v, summary %q", r.NoArgs, r.NoResult, r.Run.Summary)
	}
	r.Fit(64 << 10)
	if !r.NoResult || r.Result != nil {
		t.Error("the result is still there, although no message can carry it")
	}
}
