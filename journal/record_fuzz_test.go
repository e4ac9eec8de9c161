package journal

import (
	"bytes"
	"encoding/json"
	"testing"
)

func FuzzHideStdin_hidesWhatAPoolWouldRead(f *testing.F) {
	f.Add([]byte(`{"args":["a"],"stdin":"secret","\u0053TDIN":"secret"}`), []byte(`{"no_input":true}`))
	f.Fuzz(func(t *testing.T, args, options []byte) {
		r := RunRecord{Args: args, Options: options}
		r.HideStdin()
		if !json.Valid(args) {
			return // No pool takes them.
		}
		var read struct{ Stdin string }
		_ = json.Unmarshal(r.Args, &read)
		if !json.Valid(r.Args) || read.Stdin != "" && read.Stdin != "(not kept)" {
			t.Errorf("%s is kept as %s", args, r.Args)
		}
	})
}

// Nil stands for a plain confirmation, so no other message may yield it.
func FuzzReceipt(f *testing.F) {
	f.Add(must(encoder.Marshal(Receipt{Registrar: fuzzID, Voters: 3, Cancels: []KeptCancel{{Run: fuzzID}}})))
	f.Add(must(encoder.Marshal(Vote{Attempt: fuzzID})))
	f.Add(must(encoder.Marshal(nil)))
	n := NewNode(fuzzNode)
	f.Fuzz(func(t *testing.T, data []byte) {
		n.receiveVote("", "", data)
		got := make(chan *Receipt, 1)
		table := receiptTable{waiting: map[string]chan *Receipt{"1": got}}
		table.receive("receipt.1", "", data)
		if len(got) > 0 && <-got == nil && !bytes.Equal(data, []byte{wireVersion}) {
			t.Error("the message counts as a confirmation")
		}
	})
}
