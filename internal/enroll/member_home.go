package enroll

import (
	"crypto/rand"
	"slices"
)

// This file tells apart the clusters with the same keys between which a user moves a machine: an original, and the
// copies that were restored from its backups. The nodes of the machine label their notes with the result.

// maxLeft is how many earlier homes a machine remembers.
const maxLeft = 4

// A Home is a cluster that a machine has left, and to which it may return.
type Home struct {
	Label   string   `json:"label"`
	Addr    string   `json:"address"`
	Servers []Server `json:"servers"`
}

// Homes returns the label of the machine's cluster, which is empty for its first one. earlier has the labels of those
// from which it has come, and of which this one may be the restored successor.
func (m *Member) Homes() (label string, earlier []string) {
	for _, h := range m.Left {
		earlier = append(earlier, h.Label)
	}
	return m.Label, earlier
}

// moveHome notes that the user has named the server at addr, which has sent a list. A machine that returns to an
// earlier home forgets the later ones, which were only trials.
func (m *Member) moveHome(addr string, sent []Server) {
	if len(m.Servers) == 0 || addr == m.Address() || isKin(m.Servers, sent) {
		return
	}
	m.Rival = ""
	if i := slices.IndexFunc(m.Left, func(h Home) bool { return h.Addr == addr || isKin(h.Servers, sent) }); i >= 0 {
		m.Label, m.Left = m.Left[i].Label, m.Left[:i]
		return
	}
	kept := m.Left[max(0, len(m.Left)+1-maxLeft):]
	m.Label, m.Left = rand.Text(), append(slices.Clone(kept), Home{m.Label, m.Address(), m.Servers})
}
