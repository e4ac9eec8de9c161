package transport

import (
	"crypto/rand"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
)

// keptMark ends the inbox from which a large answer is fetched.
const keptMark = "~kept"

// keptAnswers has the large answers of a bus, each until its end is fetched or nobody asks for more. Their inboxes share
// the subscription of the requests, because a broker may allow only few. The zero value is empty.
type keptAnswers struct {
	mu    sync.Mutex            // Guards what follows.
	all   map[string]keptAnswer // By inbox.
	bytes int
}

type keptAnswer struct {
	data   []byte
	expiry *time.Timer
}

// keepAnswer serves a copy of data on a new inbox.
func (n *NATS) keepAnswer(data []byte) (inbox string, ok bool) {
	r, err := n.requestTable()
	if err != nil {
		return "", false
	}
	inbox = r.inbox + rand.Text() + keptMark
	return inbox, n.kept.add(inbox, slices.Clone(data))
}

// serveKept answers a request for a piece. The answer is empty if there is no such piece.
func (n *NATS) serveKept(m *nats.Msg) {
	reply := n.allowedReply(m.Subject, m.Reply)
	if n.queue == nil && strings.HasPrefix(reply, InboxPrefix) { // A bus with a queue keeps none, and must not wait.
		_ = n.publish(reply, "", n.kept.piece(m.Subject, m.Data)) // The requester has a timeout.
	}
}

// add keeps data under inbox, until nobody has asked for it for keepPieces. It reports false if there is no room.
func (k *keptAnswers) add(inbox string, data []byte) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.bytes+len(data) > maxKept {
		return false
	}
	if k.all == nil {
		k.all = make(map[string]keptAnswer)
	}
	k.bytes += len(data)
	k.all[inbox] = keptAnswer{data, time.AfterFunc(keepPieces, func() {
		k.mu.Lock()
		defer k.mu.Unlock()
		k.remove(inbox)
	})}
	return true
}

// piece returns the bytes that request names, or nil. The last piece removes the answer, and any other keeps it longer.
func (k *keptAnswers) piece(inbox string, request []byte) []byte {
	k.mu.Lock()
	defer k.mu.Unlock()
	a, isKept := k.all[inbox]
	s, _, ok := parseSpan(request, len(a.data))
	switch {
	case !isKept || !ok:
		return nil
	case s.to == len(a.data):
		a.expiry.Stop()
		k.remove(inbox)
	default:
		a.expiry.Reset(keepPieces)
	}
	return a.data[s.from:s.to]
}

// remove forgets the answer under inbox, if there is one. k.mu is held.
func (k *keptAnswers) remove(inbox string) {
	k.bytes -= len(k.all[inbox].data)
	delete(k.all, inbox)
}
