package machines

import (
	"bytes"
	"maps"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/enroll"
)

// sendServers tells the nodes of machines at this broker which servers the cluster has, if they may not know.
func (t *Tracker) sendServers() {
	notice := t.cfg.Service.Notice()
	if notice == nil {
		return
	}
	var untold []identity.UUID
	t.mu.Lock()
	if !bytes.Equal(notice, t.notice) {
		t.notice = notice
		clear(t.told)
	}
	maps.DeleteFunc(t.told, func(l Login, _ time.Time) bool { _, isPresent := t.present[l]; return !isPresent })
	for l := range t.present {
		// A node listens before it describes itself, and repeats that. So a notice that was early or lost is repeated, too.
		if at, isTold := t.told[l]; !isTold || !at.Equal(t.descriptions[l.Node].at) {
			t.told[l] = t.descriptions[l.Node].at
			untold = append(untold, l.Node)
		}
	}
	t.mu.Unlock()
	for _, node := range untold {
		_ = t.cfg.Bus.Publish(enroll.ServersSubject(t.cfg.Realm, node.String()), "", notice) // It is repeated.
	}
}
