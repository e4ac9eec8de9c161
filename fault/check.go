package fault

import (
	"fmt"

	"github.com/tandem-actors/tandem/identity"
)

// checkClaims corrects what err claims about peer, which has just sent it. err is a [*Canceled] or a
// [*RemoteError]. The last actor in its path must be peer or peer's node, the first must be the source, and
// an error without relays must be peer's own. If checkClaims changes anything, it records that in the Flaw of err.
// Claims about other actors, including causes and members, cannot be checked.
//
// checkClaims modifies err, so call it before err is shared.
func checkClaims(err error, peer identity.ActorID) {
	switch e := err.(type) { //nolint:errorlint // Unmarshal does not wrap its result.
	case *Canceled:
		check(&e.Source, &e.Path, &e.Elided, &e.Flaw, peer)
	case *RemoteError:
		check(&e.Source, &e.Path, &e.Elided, &e.Flaw, peer)
	}
}

// check corrects what the fields common to Canceled and RemoteError claim about peer.
func check(source *identity.ActorID, path *[]identity.ActorID, elided *int, flaw *string, peer identity.ActorID) {
	if n := len(*path); n == 0 || !isAt((*path)[n-1], peer) {
		b := box{Path: *path, Elided: *elided}
		b.appendRelay(peer)
		*path, *elided = b.Path, b.Elided
		*flaw = fmt.Sprintf("%v sent it in another's name", peer)
	}
	if first := (*path)[0]; !source.Equal(first) {
		*flaw = clip(fmt.Sprintf("%v sent it with the source %v", peer, *source), maxFlaw)
		*source = first
	}
}

// isAt reports whether id is peer, or the node that peer lives on.
func isAt(id, peer identity.ActorID) bool {
	return id.Node.UUID == peer.Node.UUID && (id.Equal(peer) || id.UUID == peer.Node.UUID)
}
