package lease

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/base/release"
)

func TestAnswer_thatNoVoterCanHaveSentCountsForNobody(t *testing.T) {
	t.Parallel()
	inFleet(t, func(f *fleet) {
		node, host := f.client(), f.start("a")
		voter, err := Serve(ServerConfig{Bus: f.bus(), Realm: "apart", Name: "v", Voters: 2, Others: func() Others { return Others{Alive: []string{"b"}} }})
		if err != nil {
			f.Fatal(err)
		}
		defer voter.Close()
		time.Sleep(2 * rollTimeout)
		for _, malformed := range []any{answer{Voter: "b", Voters: MaxVoters + 1}, map[int]any{1: "b", 2: 2, 4: "no number"}} {
			data := must.Get(cbor.Marshal(malformed))
			node.receive("", "", data)
			if node.HasMetVoter() {
				f.Errorf("a node takes %+v for a voter", malformed)
			}
			host.receiveRoll("", "", data)
			if host.Check() != nil {
				f.Errorf("after %+v, a copy says: %v", malformed, host.Check())
			}
			voter.receiveRoll("", "", data)
			if !strings.Contains(fmt.Sprint(voter.Check()), "b does not vote") {
				f.Errorf("after %+v, a voter says: %v", malformed, voter.Check())
			}
		}
	})
}

// To renew a grant without its claims would tell the node that it has those names.
func TestRequest_thatCanBeReadOnlyInPartIsIgnored(t *testing.T) {
	t.Parallel()
	node := identity.NodeID{Name: "n", UUID: identity.New()}
	for want, claims := range map[bool]any{true: []claim{{Name: "x"}}, false: "no list"} {
		data := must.Get(cbor.Marshal(map[int]any{0: release.Protocol, 1: node, 2: "v", 8: claims}))
		if _, got := decodeRequest("r", "v", requestSubject("r", node.UUID.String()), data); got != want {
			t.Errorf("a request with the claims %v counts: %v", claims, got)
		}
	}
}

func TestListQuestion_thatIsMalformedGetsNoAnswer(t *testing.T) {
	t.Parallel()
	inFleet(t, func(f *fleet) {
		host := f.start("a")
		if _, err := f.bus().Subscribe("reply", "", func(_, _ string, data []byte) { f.Errorf("the host answers %x", data) }); err != nil {
			f.Fatal(err)
		}
		for _, malformed := range []any{listQuestion{Limit: -1}, "no question"} {
			host.answerList("", "reply", must.Get(cbor.Marshal(malformed)))
		}
		synctest.Wait()
	})
}

func TestRequest_ofAnotherProtocolIsIgnored(t *testing.T) {
	t.Parallel()
	node := identity.NodeID{Name: "n", UUID: identity.New()}
	for protocol, want := range map[int]bool{0: false, release.Protocol: true, release.Protocol + 1: false} {
		data := must.Get(cbor.Marshal(request{Protocol: protocol, Node: node, Voter: "v"}))
		if _, got := decodeRequest("r", "v", requestSubject("r", node.UUID.String()), data); got != want {
			t.Errorf("a request of protocol %d counts: %v", protocol, got)
		}
	}
}
