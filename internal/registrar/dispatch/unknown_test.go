package dispatch

import (
	"testing"
)

func TestStatus_countsOnlyOpenRunsOfSilentNodesAsUnknown(t *testing.T) {
	inWorld(t, func(w *world) {
		silent := w.join("silent", "job")
		w.begins(w.join("live", "job"), w.add())
		w.ask(loses(w.begins(silent, w.add(inGroup)))) // It still occupies its group.
		w.begins(silent, w.add())
		w.silence(silent)
		if got := w.status(); got.Unknown != 1 || len(got.Silent) != 1 || got.Silent[0].Node != silent.Node {
			w.Errorf("the status is %+v, want one unknown run on %v", got, silent.Node)
		}
	})
}
