package machines

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/enroll"
)

func TestTracker_M7_tellsACrashFromAStop(t *testing.T) {
	t.Parallel()
	for script, want := range map[string]bool{
		"start":                          false,
		"start end":                      true,
		"start blackout":                 true,
		"start end announce":             false,
		"start end start":                false,
		"start end start announce end":   false,
		"start announce end start end":   true,
		"start end command announce end": true,
		"start announce end command end": false,
		"start end reinstall":            false,
		"reinstall start end":            true,
		"ephemeral start end":            false,
		"start end remove":               false,
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			m, s := w.add("gpu"), w.server()
			var node identity.UUID
			for step := range strings.FieldsSeq(script) {
				time.Sleep(2 * time.Second)
				var err error
				switch step {
				case "ephemeral":
					m, err = w.service.State.Admit(enroll.Applicant{Name: "spot", RemoveAfter: time.Hour}, "", nil)
				case "start":
					node = s.connect("gpu", m.Hash, serving(m.Hash, "p"))
				case "command":
					node = s.connect("gpu", m.Hash, enroll.Description{})
				case "announce":
					w.left = node
				case "end":
					s.labels, w.nodes = nil, nil
				case "blackout":
					s, w.nodes = w.server(), nil
				case "reinstall":
					w.add("gpu")
				case "remove":
					_, err = s.Remove(t.Context(), m.ID(), enroll.Removal{By: "alice"})
				}
				if err != nil {
					t.Fatal(err)
				}
				s.round()
			}
			w.left = identity.UUID{} // A server that has restarted has only the store.
			all, err := w.server().List(t.Context())
			if got := slices.ContainsFunc(all, func(m Machine) bool { return m.Vanished }); got != want || err != nil {
				t.Errorf("%s: vanished is %v (%v), want %v", script, got, err, want)
			}
		})
	}
}
