package broker

import (
	"errors"

	"github.com/nats-io/nats-server/v2/server"
)

// Clients may use these two subjects of the system account, to learn which connections have ended and which
// servers exist. That reveals nothing new: every account can find out both with CONNZ.
const (
	disconnectSubject = "$SYS.ACCOUNT.$G.DISCONNECT"
	routezSubject     = "$SYS.REQ.SERVER.PING.ROUTEZ"
)

// exportSystemSubjects exports disconnectSubject and routezSubject to the account that all clients use, with
// or without credentials. It uses the accounts that every server has by itself, not accounts of the options:
// those are rebuilt with every reload, and messages sent meanwhile are lost.
func exportSystemSubjects(s *server.Server) error {
	clients, system := s.GlobalAccount(), s.SystemAccount()
	return errors.Join(
		system.AddStreamExport(disconnectSubject, []*server.Account{clients}),
		clients.AddStreamImport(system, disconnectSubject, ""),
		system.AddServiceExportWithResponse(routezSubject, server.Streamed, []*server.Account{clients}),
		clients.AddServiceImport(system, routezSubject, routezSubject),
	)
}
