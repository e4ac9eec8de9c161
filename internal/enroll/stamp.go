package enroll

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// This file tells a client that its list of servers is out of date, or is that of another cluster (E26).

const (
	// A stamp names up to stampedServers by the first stampedDigits of their ids.
	stampedServers = 5
	stampedDigits  = 6
)

var errOtherServers = errors.New("it was restored from a backup, and knows none of the servers that the client has saved")

// stamp returns a hash of the list of servers, and then the beginnings of some ids, with dots between them. It has no
// capitals, which some clients would not keep.
func (l *Ledger) stamp() string {
	sum, parts := sha256.New(), []string{""}
	for _, s := range l.Others("") {
		fmt.Fprintln(sum, s.ID, s.Host, s.API, s.Gateway, s.HasOnePort)
		if len(s.ID) >= stampedDigits && len(parts) <= stampedServers {
			parts = append(parts, strings.ToLower(s.ID[:stampedDigits]))
		}
	}
	parts[0] = fmt.Sprintf("%.6x", sum.Sum(nil))
	return strings.Join(parts, ".")
}

// checkStamp is a [webcore.ListCheck]. A restored server sends the clients of its original away, because it may be a
// trial at an address that they have saved. If they reach no other server, they come back and are served.
func (s *Service) checkStamp(stamp string) (news string, stranger error) {
	l, self := s.Recent(), s.self.Load()
	if news = l.stamp(); self == nil || stamp == news {
		return "", nil
	}
	shown := s.shown(*self)
	for _, server := range shown[:min(len(shown), maxSaved)] {
		news += " " + server.gatewayURL()
	}
	ids := strings.SplitN(stamp, ".", stampedServers+1)[1:]
	isKnown := func(known Server) bool {
		return slices.ContainsFunc(ids, func(id string) bool { return strings.HasPrefix(strings.ToLower(known.ID), id) })
	}
	if s.Backup != "" && len(ids) > 0 && !slices.ContainsFunc(l.Servers, isKnown) {
		return news, errOtherServers
	}
	return news, nil
}

// gatewayURL returns the URL of the gateway of s, at its one port if it has that.
func (s Server) gatewayURL() string {
	if s.HasOnePort {
		return "https://" + s.At(s.API) + PathGateway
	}
	return "https://" + s.At(s.Gateway)
}
