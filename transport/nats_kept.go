package transport

import (
	"bytes"
	"crypto/rand"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/tandem-actors/tandem/internal/link/lag"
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
	*keptData
	expiry *time.Timer
}

// keptData is shared by equal answers. A requester that repeats a slow question gets many of those, and fetches one.
type keptData struct {
	data []byte
	uses int
}

// keepAnswer serves a copy of data on a new inbox.
func (n *NATS) keepAnswer(data []byte) (inbox string, ok bool) {
	r, err := n.requestTable()
	if err != nil {
		return "", false
	}
	inbox = r.inbox + rand.Text() + keptMark
	return inbox, n.kept.add(inbox, data)
}

// serveKept answers a request for a piece. The answer is empty if there is no such piece.
func (n *NATS) serveKept(m *nats.Msg) {
	reply := n.allowedReply(m.Subject, m.Reply)
	if !strings.HasPrefix(reply, InboxPrefix) {
		return
	}
	_ = n.put(reply, "", n.kept.piece(m.Subject, m.Data)) // The requester has a timeout.
}

// add keeps a copy of data under inbox, until nobody has asked for it for keepPieces. It reports false if there is no room.
func (k *keptAnswers) add(inbox string, data []byte) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(k.all) >= maxKept/lag.Small {
		return false
	}
	shared := k.find(data)
	if shared == nil {
		if k.bytes+len(data) > maxKept {
			return false
		}
		shared = &keptData{data: slices.Clone(data)}
		k.bytes += len(data)
	}
	shared.uses++
	if k.all == nil {
		k.all = make(map[string]keptAnswer)
	}
	k.all[inbox] = keptAnswer{shared, time.AfterFunc(keepPieces, func() {
		k.mu.Lock()
		defer k.mu.Unlock()
		k.remove(inbox)
	})}
	return true
}

// find returns the kept copy of data, or nil. k.mu is held.
func (k *keptAnswers) find(data []byte) *keptData {
	for _, a := range k.all {
		if bytes.Equal(a.data, data) {
			return a.keptData
		}
	}
	return nil
}

// piece returns the bytes that request names, or nil. The last piece removes the answer, and any other keeps it longer.
func (k *keptAnswers) piece(inbox string, request []byte) []byte {
	k.mu.Lock()
	defer k.mu.Unlock()
	a, isKept := k.all[inbox]
	if !isKept {
		return nil
	}
	s, _, ok := parseSpan(request, len(a.data))
	switch {
	case !ok:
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
	a, isKept := k.all[inbox]
	if !isKept {
		return
	}
	delete(k.all, inbox)
	if a.uses--; a.uses == 0 {
		k.bytes -= len(a.data)
	}
}
