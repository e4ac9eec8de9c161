package output

import (
	"slices"
	"strings"
	"testing"
)

func FuzzSplitter_ignoresHowWritesAreCut(f *testing.F) {
	f.Add([]byte("plain\nsecret>1 3\noneSsecret>2 4\ntwo\nsecret-mark\nsecret>x\nsec"), uint8(2))
	f.Fuzz(func(t *testing.T, data []byte, cut uint8) {
		split := func(size int) [2]string {
			var log strings.Builder
			r := &Router{Secret: "secret", IsShared: true}
			j := &Job{ID: 1}
			r.Begin(j)
			tap := r.Tap(&log, false)
			for piece := range slices.Chunk(data, size) {
				tap.Write(piece)
			}
			tap.Write(nil)
			r.End(j)
			return [2]string{log.String(), j.Last()}
		}
		data = data[:min(len(data), 2*maxHeader)] // The job keeps all of that.
		if got, want := split(int(cut)+1), split(len(data)+1); got != want {
			t.Errorf("the log and the job get %q in pieces, and %q at once", got, want)
		}
	})
}
