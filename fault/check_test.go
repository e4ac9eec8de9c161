package fault

import (
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/fxamacker/cbor/v2"

	"github.com/tandem-actors/tandem/identity"
)

// I-16: the sender of an error is the last actor in its path, and also its source if there was no relay.
func TestCheck_I16_peersSpeakForThemselves(t *testing.T) {
	peer := actor("peer")
	victim := actor("victim")
	relayed := actor("relayed")
	node := identity.ActorID{Name: peer.Node.Name, UUID: peer.Node.UUID, Node: peer.Node}
	moved := peer
	moved.Node = victim.Node
	path := func(ids ...identity.ActorID) []identity.ActorID { return ids }
	for name, tt := range map[string]struct {
		source, wantSource identity.ActorID
		path, wantPath     []identity.ActorID
		flawed             bool
	}{
		"own":                 {peer, peer, path(peer), path(peer), false},
		"its node's":          {node, node, path(node), path(node), false},
		"relayed":             {relayed, relayed, path(relayed, peer), path(relayed, peer), false},
		"another's":           {victim, victim, path(victim), path(victim, peer), true},
		"another's relay":     {relayed, relayed, path(relayed, victim), path(relayed, victim, peer), true},
		"another source":      {victim, peer, path(peer), path(peer), true},
		"another first":       {victim, relayed, path(relayed, peer), path(relayed, peer), true},
		"no path":             {victim, peer, nil, path(peer), true},
		"from another's node": {moved, moved, path(moved), path(moved, peer), true},
	} {
		for _, err := range []error{
			&RemoteError{Source: tt.source, Path: tt.path},
			&Canceled{Canceller: victim, Source: tt.source, Path: tt.path},
		} {
			checkClaims(err, peer)
			source, path, flaw := provenance(err)
			if source != tt.wantSource || !reflect.DeepEqual(path, tt.wantPath) || (flaw != "") != tt.flawed {
				t.Errorf("%s: %v, %v, %q; want %v, %v", name, source, path, flaw, tt.wantSource, tt.wantPath)
			}
		}
	}
}

func provenance(err error) (identity.ActorID, []identity.ActorID, string) {
	if c, ok := err.(*Canceled); ok {
		return c.Source, c.Path, c.Flaw
	}
	r := err.(*RemoteError)
	return r.Source, r.Path, r.Flaw
}

// I-16: what honest peers pack needs no correction, whatever it is, and the mark
// of a lie is still there after more relays.
func TestCheck_I16_marksTravel(t *testing.T) {
	a := actor("a")
	b := actor("b")
	c := actor("c")
	handmade := &RemoteError{Source: c, Message: "handmade"}
	for _, err := range []error{errors.New("x"), ErrBusy, &Canceled{Canceller: c}, errors.Join(ErrBusy, ErrClosed), handmade, &Canceled{Canceller: c, Source: c}} {
		for _, hop := range []identity.ActorID{a, b} {
			var e error
			if err, e = own.UnmarshalFrom(Marshal(err, hop), hop); e != nil {
				t.Fatal(e)
			}
			if source, path, flaw := provenance(err); flaw != "" || path[0] != source {
				t.Errorf("%v: %q", err, flaw)
			}
		}
	}
	lie, _ := own.UnmarshalFrom(Marshal(errors.New("x"), a), b)
	lie, _ = own.UnmarshalFrom(Marshal(lie, c), c)
	if source, path, flaw := provenance(lie); source != a || !reflect.DeepEqual(path, []identity.ActorID{a, b, c}) || !strings.Contains(flaw, "b@n-b") {
		t.Errorf("got %v", lie)
	}
	lie, _ = own.UnmarshalFrom(Marshal(&Canceled{Canceller: c}, a), b)
	lie, _ = own.UnmarshalFrom(Marshal(lie, c), c)
	if _, _, flaw := provenance(lie); !strings.Contains(flaw, "b@n-b") {
		t.Errorf("got %+v", lie)
	}
}

// I-16: a correction keeps a path within its bound.
func TestCheck_I16_longPaths(t *testing.T) {
	r := &RemoteError{Source: cast[0], Path: make([]identity.ActorID, maxPath)}
	r.Path[0] = cast[0]
	checkClaims(r, cast[1])
	if len(r.Path) != maxPath || r.Elided != 1 || r.Path[0] != cast[0] || r.Path[maxPath-1] != cast[1] {
		t.Errorf("path %v, %d left out", r.Path, r.Elided)
	}
}

// What was put together by hand gets the source and path of who packs it.
func TestMarshal_handmadeErrors(t *testing.T) {
	a := actor("a")
	r := remote(t, over(t, &RemoteError{Members: []error{&RemoteError{}}}, a))
	for _, r := range []*RemoteError{r, remote(t, r.Members[0])} {
		if r.Source != a || !reflect.DeepEqual(r.Path, []identity.ActorID{a}) {
			t.Errorf("got %+v", r)
		}
	}
}

// K-09: a cancel without a canceller is attributed to its sender, or rejected if the sender is unknown.
// Marshal attributes such a cancel to the actor that sends it.
func TestUnmarshal_K09_cancelByNobody(t *testing.T) {
	a := actor("a")
	for _, b := range []*box{
		{Canceller: &identity.ActorID{}, Source: a, Path: []identity.ActorID{a}},
		{Wave: identity.New(), Source: a, Path: []identity.ActorID{a}},
		{Hop: 1, Source: a, Path: []identity.ActorID{a}},
	} {
		data, _ := cbor.Marshal(b)
		if got, err := Unmarshal(data); err == nil {
			t.Errorf("got %v", got)
		}
		got, err := own.UnmarshalFrom(data, a)
		if c, ok := got.(*Canceled); err != nil || !ok || c.Canceller != a || c.Flaw == "" {
			t.Errorf("got %+v, %v", got, err)
		}
	}
	got, err := Unmarshal(Marshal(&Canceled{}, a))
	if c, ok := got.(*Canceled); err != nil || !ok || c.Canceller != a {
		t.Errorf("got %+v, %v", got, err)
	}
}
