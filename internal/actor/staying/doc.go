// Package staying keeps the servers of a cluster running while nodes that stop still need them. Without it, the copies of
// a program that stop together would take each other's majority away, and the slowest could no longer save its entities.
//
// # Rules
//
//  1. A node that stops and needs the servers tells them so each second, with the rest of its grace. It also tells them
//     when the need is over.
//  2. A server that stops leaves if no node needs it. It takes a node that falls silent for gone.
//  3. Otherwise it asks which servers run on, and leaves if those are a majority. A server no longer answers once it
//     has asked, so two that stop together never count on each other.
//  4. It stays no longer than the longest grace of which it learns at first. Nodes that stop one after the other
//     therefore cannot hold it for ever.
//  5. The signals of one stop may come seconds apart. So while nodes are stopping, a server whose end would take the
//     majority from others lingers for a moment, even if nobody needs it yet. Of one or two servers, each restart
//     does that, so they do not linger.
package staying

import (
	"time"

	"github.com/tandem-actors/tandem/internal/base/namespace"
)

const (
	noticeInterval = time.Second
	// maxSilence is how long a notice counts.
	maxSilence = 5 * time.Second
	// linger is the moment of rule 5. It ends after answerTimeout if no other server runs on.
	linger        = 3 * time.Second
	answerTimeout = 400 * time.Millisecond
	// poll is how often nodes and servers check whether the need is over.
	poll = 50 * time.Millisecond
)

// A notice is what a node tells the servers.
type notice struct {
	Left time.Duration `cbor:"1,keyasint"` // How long it may still need them. Zero ends the need.
}

// noticeSubject is where a node sends its notices. Brokers let it publish there, and with keys no other node.
func noticeSubject(realm, node string) string { return namespace.Of(realm) + "reg.in.stopping." + node }

// rollSubject is where a server asks which others run on. Nodes can neither publish nor subscribe there.
func rollSubject(realm string) string { return namespace.Of(realm) + "reg.running" }
