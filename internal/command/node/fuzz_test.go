package node

import (
	"encoding/json"
	"strings"
	"testing"
	"unicode"
)

func FuzzChildLog_printsNoControlCharacters(f *testing.F) {
	f.Add([]byte(`{"level":"INFO","msg":"worker output","pool":"a","worker":1,"line":"\u001b[2J"}`))
	f.Add([]byte(`{"level":"WARN","msg":"worker failed","actor":"entity:a:%1B","error":"b\r\nc"}`))
	f.Add([]byte(`{"level":"ERROR","msg":"` + msgReloadFailed + `","reason":"a","error":"b\nc"}`))
	f.Add([]byte("error: the port is in use\n"))
	f.Fuzz(func(t *testing.T, line []byte) {
		out := &printer{queue: make(chan string, len(line)+2)}
		if n, err := (&childLog{name: "node-1", out: out}).Write(line); n != len(line) || err != nil {
			t.Errorf("Write = %d, %v", n, err)
		}
		var r record
		_ = json.Unmarshal(line, &r)
		if r.Msg != "worker output" { // A script gets that as it is.
			script := &scriptLog{out: out, first: map[string]uint64{}}
			script.Write(line)
			script.release()
		}
		for len(out.queue) > 0 {
			text := <-out.queue
			if !strings.HasSuffix(text, "\n") || strings.ContainsFunc(strings.ReplaceAll(text, "\n", ""), unicode.IsControl) {
				t.Errorf("printed %q", text)
			}
		}
	})
}
