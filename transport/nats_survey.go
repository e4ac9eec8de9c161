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
	connzSubject  = "$SYS.REQ.ACCOUNT.PING.CONNZ" // Each server answers with its connections of this account.
	routezSubject = "$SYS.REQ.SERVER.PING.ROUTEZ" // Each server answers with the servers that it is linked to.

	surveyTimeout = 300 * time.Millisecond
	surveyPage    = 64              // connections in one answer
	surveyAnswers = 1024            // that wait to be read; more are dropped, and nothing is known
	serverTTL     = 5 * time.Minute // for which a server that has answered is expected to
)

// Holds reports whether a connection of this account, on any server, subscribes to exactly that
// subject. Patterns do not count, since those who only listen in answer nobody. That nobody
// subscribes is known only if every server has reported all of its connections before ctx is done,
// or within 300 ms.
//
// Each server that answers names the servers that it has routes to, and those must answer as well.
// Servers other than those of package broker rarely allow that question. Then all servers that have
// answered within the last five minutes must answer again, so the first call knows nothing.
func (n *NATS) Holds(ctx context.Context, subject string) (holds, known bool) {
	ctx, stop := context.WithTimeout(ctx, surveyTimeout)
	defer stop()
	s := &survey{subject: subject, pages: make(map[string]int), complete: make(map[string]bool), linked: make(map[string][]string)}
	err := n.runSurvey(ctx, s)
	before := n.remember(s.complete)
	switch {
	case s.holds:
		return true, true
	case err == nil:
		return false, true
	case !errors.Is(err, errNoRouteInfo) && len(s.linked) > 0:
		return false, false
	}
	for _, server := range before {
		if !s.complete[server] {
			return false, false
		}
	}
	return false, len(before) > 0
}

// errAccountOnly says that the servers do not name each other.
var errNoRouteInfo = errors.New("no account of the servers")

// take asks the servers until s is finished.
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
	for asked := 0; !s.isFinished(); {
		m, err := sub.NextMsgWithContext(ctx)
		switch {
		case errors.Is(err, nats.ErrNoResponders):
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

// remember adds servers to those that have answered, and returns those that had answered before.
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

// A survey collects the answers of all servers to one question.
type survey struct {
	subject  string
	holds    bool
	pages    map[string]int      // by server: how many connections it has shown, page after page
	complete map[string]bool     // servers that have shown all
	linked   map[string][]string // by server: those that it has routes to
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

// takePage adds one page of a server's connections. If the page before is missing, the page is
// skipped and the server stays incomplete.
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
	s.complete[server] = shown < surveyPage
}

// deepest returns the offset of the next page that some server has, or 0 if all have shown
// everything.
func (s *survey) nextOffset() (offset int) {
	for server, shown := range s.pages {
		if !s.complete[server] {
			offset = max(offset, shown)
		}
	}
	return offset
}

// takeLinks adds the servers that one server is linked to.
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
	for server, links := range s.linked {
		for _, other := range append(links, server) {
			if _, ok := s.linked[other]; !ok || !s.complete[other] {
				return false
			}
		}
	}
	for server := range s.complete {
		if _, ok := s.linked[server]; !ok {
			return false
		}
	}
	return len(s.linked) > 0
}
