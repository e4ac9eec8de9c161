package transport

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
)

const (
	connzSubject  = "$SYS.REQ.ACCOUNT.PING.CONNZ" // each server answers with its connections of this account
	routezSubject = "$SYS.REQ.SERVER.PING.ROUTEZ" // each server answers with its routes to other servers

	surveyTimeout = 300 * time.Millisecond // how long Holds waits for answers
	surveyPage    = 64                     // the most connections in one answer
	surveyAnswers = 1024                   // the most unread answers; beyond that, the result is unknown
	serverTTL     = 5 * time.Minute        // how long a server that has answered is expected to answer again
)

// Holds reports whether a connection of this account, on any server, subscribes to exactly that subject.
// Patterns do not count, since their subscribers only observe and do not answer. A negative result is known
// only if every server has reported all of its connections before ctx is done, or within 300 ms.
//
// Each server that answers names the servers that it has routes to, and those must answer as well. Servers
// other than those of package broker rarely allow that question. Then all servers that have answered within
// the last five minutes must answer again, so the first call cannot give a known negative result.
func (n *NATS) Holds(ctx context.Context, subject string) (holds, known bool) {
	ctx, stop := context.WithTimeout(ctx, surveyTimeout)
	defer stop()
	s := &survey{subject: subject, pages: make(map[string]int), complete: make(map[string]bool), linked: make(map[string][]string)}
	err := n.runSurvey(ctx, s)
	before := n.remember(s.complete)
	switch {
	case s.holds:
		return true, true
	case err == nil: // Every server has listed all its connections.
		return false, true
	case !errors.Is(err, errNoRouteInfo) && len(s.linked) > 0: // Routes are reported, but an answer is missing.
		return false, false
	}
	// The routes are unknown, so require a complete answer from each server that answered recently.
	for _, server := range before {
		if !s.complete[server] {
			return false, false
		}
	}
	return false, len(before) > 0
}

// errNoRouteInfo means that the servers do not answer the request for their routes.
var errNoRouteInfo = errors.New("no account of the servers")

// runSurvey asks all servers for their routes and connections, and adds the answers to s until s is finished or ctx is
// done. It returns nil only if s is finished. The error is errNoRouteInfo if the time ran out after one of the requests
// had found no subscriber.
func (n *NATS) runSurvey(ctx context.Context, s *survey) error {
	conn := n.conn.Load()
	inbox := newInbox(conn)
	sub, err := conn.SubscribeSync(inbox + ".*")
	if err != nil {
		return err
	}
	defer func() { _ = sub.Unsubscribe() }() // It fails only without a connection.
	onConnections, onLinks := inbox+".c", inbox+".l"
	err = errors.Join(
		conn.PublishRequest(routezSubject, onLinks, nil),
		conn.PublishRequest(connzSubject, onConnections, s.request(0)),
	)
	if err != nil {
		return err
	}
	refused := false
	for asked := 0; !s.isFinished(); { // asked is the offset of the last page requested.
		m, err := sub.NextMsgWithContext(ctx)
		switch {
		case errors.Is(err, nats.ErrNoResponders): // Keep reading: the other request may still be answered.
			refused = true
		case err != nil && refused:
			return errNoRouteInfo
		case err != nil:
			return err
		case m.Subject == onLinks:
			s.addRoutes(m.Data)
		default:
			s.addPage(m.Data)
		}
		if offset := s.nextOffset(); offset > asked {
			asked = offset
			if err := conn.PublishRequest(connzSubject, onConnections, s.request(offset)); err != nil {
				return err
			}
		}
	}
	return nil
}

// remember records that servers have answered now. It returns the servers that had answered within serverTTL before
// this call. Only the keys of servers count: a server that has sent just a part of its list exists, too.
func (n *NATS) remember(servers map[string]bool) (before []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.servers == nil {
		n.servers = make(map[string]time.Time)
	}
	now := time.Now()
	maps.DeleteFunc(n.servers, func(_ string, at time.Time) bool { return now.Sub(at) >= serverTTL })
	before = slices.Collect(maps.Keys(n.servers))
	for server := range servers {
		n.servers[server] = now
	}
	return before
}

// A survey collects the answers of all servers to the question whether subject has a subscriber.
type survey struct {
	subject  string
	holds    bool                // a subscriber was found
	pages    map[string]int      // by server: how many connections it has listed so far
	complete map[string]bool     // by server: whether it has listed all its connections
	linked   map[string][]string // by server: the servers that it has routes to
}

// request asks for a page of the connections that subscribe to the subject, or to a pattern that
// matches it.
func (s *survey) request(offset int) []byte {
	data, _ := json.Marshal(struct { // It cannot fail.
		Subject       string `json:"filter_subject"`
		Subscriptions bool   `json:"subscriptions"`
		Offset        int    `json:"offset"`
		Limit         int    `json:"limit"`
	}{s.subject, true, offset, surveyPage})
	return data
}

// addPage adds one page of a server's connections. If the page before is missing, the page is skipped and the
// server stays incomplete.
func (s *survey) addPage(data []byte) {
	var page struct {
		Server struct {
			ID string `json:"id"`
		} `json:"server"`
		Data *struct {
			Offset      int `json:"offset"`
			Connections []struct {
				Subjects []string `json:"subscriptions_list"`
			} `json:"connections"`
		} `json:"data"`
	}
	if json.Unmarshal(data, &page) != nil || page.Data == nil || page.Server.ID == "" {
		return
	}
	server, shown := page.Server.ID, len(page.Data.Connections)
	for _, c := range page.Data.Connections {
		s.holds = s.holds || slices.Contains(c.Subjects, s.subject)
	}
	if page.Data.Offset != s.pages[server] {
		return
	}
	s.pages[server] += shown
	s.complete[server] = shown < surveyPage // A page that is not full is the last one.
}

// nextOffset returns the highest offset at which a server has more connections to list, or 0 if all lists are
// complete.
func (s *survey) nextOffset() (offset int) {
	for server, shown := range s.pages {
		if !s.complete[server] {
			offset = max(offset, shown)
		}
	}
	return offset
}

// addRoutes records the servers that one server has routes to.
func (s *survey) addRoutes(data []byte) {
	var links struct {
		Server struct {
			ID string `json:"id"`
		} `json:"server"`
		Data *struct {
			Routes []struct {
				ID string `json:"remote_id"`
			} `json:"routes"`
		} `json:"data"`
	}
	if json.Unmarshal(data, &links) != nil || links.Data == nil || links.Server.ID == "" {
		return
	}
	all := []string{}
	for _, route := range links.Data.Routes {
		all = append(all, route.ID)
	}
	s.linked[links.Server.ID] = all
}

// isFinished reports whether a subscription was found, or every server has reported everything.
func (s *survey) isFinished() bool {
	if s.holds {
		return true
	}
	// Each server that is named in a list of routes must have sent both its own routes and all its connections.
	for server, links := range s.linked {
		for _, other := range append(links, server) {
			if _, ok := s.linked[other]; !ok || !s.complete[other] {
				return false
			}
		}
	}
	// A server that has sent only connections may have routes to servers that are not known yet.
	for server := range s.complete {
		if _, ok := s.linked[server]; !ok {
			return false
		}
	}
	return len(s.linked) > 0
}
