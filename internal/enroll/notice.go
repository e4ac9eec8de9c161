package enroll

import (
	"encoding/json"

	"github.com/tandem-actors/tandem/internal/base/namespace"
)

// This file takes the list of servers to a machine, from the server to which its node is connected (E24).

// ServersSubject returns where the node with that uuid gets the result of [Service.Notice]. Only servers can publish there.
func ServersSubject(realm, node string) string { return namespace.Of(realm) + "n." + node + ".servers" }

// Notice returns the list of servers for [Member.Hear]. It is nil while the server starts, and behind a front, which is
// all that machines need to know.
func (s *Service) Notice() []byte {
	self := s.self.Load()
	if self == nil || s.Front != "" {
		return nil
	}
	data, _ := json.Marshal(s.shown(*self)) // It cannot fail.
	return data
}

// Hear saves the list in a notice. If that has no server which the machine knows, it may be from a restored copy of the
// cluster. Hear then only asks for a [Member.Refresh], which also goes to the sender.
func (m *Member) Hear(notice []byte) (needsRefresh bool, err error) {
	var sent []Server
	if err := json.Unmarshal(notice, &sent); err != nil || len(sent) == 0 {
		return false, err
	}
	if !isKin(m.Servers, sent) {
		m.heard = sent[:1]
		return true, nil
	}
	return false, m.save(m.behind(m.Servers[0], sent), m.Route)
}
