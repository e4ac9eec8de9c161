package discovery

import (
	"bytes"
	"errors"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/release"
)

var (
	someNode  = identity.NodeID{Name: "n1", UUID: identity.UUID{0: 'n', 6: 0x70, 15: 1}}
	testActor = identity.UUID{0: 'a', 6: 0x70, 15: 1}
)

// samples returns valid messages. The first one registers an actor.
func samples() []*message {
	register := op{Seq: 1, Actor: testActor, Name: "bob", Endpoints: []string{"greet"}, Registered: 7}
	deregister := op{Seq: 2, Actor: testActor, Gone: &Why{"over", "alice"}}
	id := someNode
	first := head{Node: id, Epoch: 2, Seq: 1, Hash: entryHash(testActor, 1)}
	h := head{Node: id, Epoch: 2, Seq: 2}
	ts := []tombstone{{Node: id, Inc: math.MaxUint64, Reason: "left", By: "r", At: 1}}
	return []*message{
		{Kind: kindUpdate, Update: &update{Head: first, Ops: []op{register}}},
		{Kind: kindUpdate, Update: &update{Head: h, Ops: []op{deregister}}},
		{Kind: kindUpdate, From: "r", Update: &update{Head: first, Ops: []op{register}, Parts: 1}},
		{Kind: kindLeave, Update: &update{Head: h}},
		{Kind: kindAck, Update: &update{Head: h}},
		{Kind: kindProbe, Node: id.UUID, Actor: testActor},
		{Kind: kindAlive, Has: true, Update: &update{Head: h}},
		{Kind: kindPull, Node: id.UUID},
		{Kind: kindTombstone, Tombstones: ts},
		{Kind: kindState, Heads: []sighting{{h, time.Second}}, Tombstones: ts},
		{Kind: kindEvidence, Node: id.UUID, Why: Why{Reason: "reset"}},
		{Kind: kindQuery, Name: "bob"},
		{Kind: kindAnswer, Found: []foundActor{{identity.ActorID{Name: "bob", UUID: testActor, Node: id}, 7}}},
		{Kind: kindName, Name: "bob"},
		{Kind: kindNode, Node: id.UUID, State: nodeGone},
		{Kind: kindUpdate, Update: &update{Head: h}, Pace: &pace{Stride: 4, Sum: 1, Cycle: 12, Next: 12}},
		{Kind: kindOffer, Offer: offerOf(1, 2)},
		{Kind: kindSuspects, Heads: []sighting{{h, time.Second}}},
	}
}

func TestDecode_refusesInvalidMessages(t *testing.T) {
	bad := map[string]func(m *message){
		"without":         func(m *message) { m.Update = nil },
		"has no uuid":     func(m *message) { m.Update.Head.Node.UUID = identity.UUID{} },
		"is empty":        func(m *message) { m.Update.Ops[0].Name = "" },
		"pace of":         func(m *message) { m.Pace = &pace{Cycle: 255} },
		"offer is":        func(m *message) { m.Kind = kindOffer },
		"U+0007":          func(m *message) { m.Update.Ops[0].Endpoints = []string{"a\ab"} },
		"after 0":         func(m *message) { m.Update.Ops[0].Seq = 0 },
		"in a log of":     func(m *message) { m.Update.Ops[0].Seq = 3 },
		"follows 1":       func(m *message) { m.Update.Head.Seq = 9; m.Update.Ops = append(m.Update.Ops, op{Seq: 3}) },
		"part 2 of 2":     func(m *message) { m.Update.Part, m.Update.Parts = 2, 2 },
		"that is gone":    func(m *message) { m.Update.Parts = 1; m.Update.Ops[0].Gone = &Why{} },
		"reason is too":   func(m *message) { m.Update.Ops[0].Gone = &Why{Reason: strings.Repeat("x", maxWhy+1)} },
		"1025 endpoints":  func(m *message) { m.Update.Ops[0].Endpoints = make([]string, maxEndpoints+1) },
		"name \"\" is em": func(m *message) { m.Kind = kindQuery },
	}
	for want, spoil := range bad {
		m := samples()[0]
		m.Update = &update{m.Update.Head, []op{m.Update.Ops[0]}, 0, 0}
		spoil(m)
		if _, err := decodeMessage(m.Encode()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("decode = %v, want %q", err, want)
		}
	}
	if _, err := decodeMessage(make([]byte, maxMessage+1)); err == nil {
		t.Error("a message over the limit was read")
	}
	m := samples()[0].Encode()
	if _, err := decodeMessage(bytes.Replace(m, []byte{0, release.Protocol}, []byte{0, release.Protocol + 1}, 1)); !errors.As(err, new(*foreignError)) {
		t.Errorf("decode of another protocol = %v, want a refusal", err)
	}
}

func TestClip_makesTextFit(t *testing.T) {
	for _, s := range []string{"short", strings.Repeat("ü", maxWhy), "bad\xff", strings.Repeat("\xff", 2*maxWhy)} {
		got := clip(s)
		m := &message{Kind: kindEvidence, Node: someNode.UUID, Why: Why{Reason: got}}
		if _, err := decodeMessage(m.Encode()); err != nil {
			t.Errorf("clip(%.20q): %v", s, err)
		}
	}
}

func TestOp_undoesEntry(t *testing.T) {
	e := Entry{identity.ActorID{Name: "bob", UUID: testActor, Node: someNode}, []string{"greet"}, 7, time.Unix(1, 5).UTC()}
	if got := opOf(e).Entry(someNode); got.Actor != e.Actor || got.Seq != e.Seq || !got.Registered.Equal(e.Registered) {
		t.Errorf("there and back: %+v, want %+v", got, e)
	}
}

// FuzzDecode checks that a message that decodeMessage accepts means the same when it is forwarded. FuzzMerge
// checks that it can be merged.
func FuzzDecode(f *testing.F) {
	for _, m := range samples() {
		f.Add(m.Encode())
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		m, err := decodeMessage(data)
		if err != nil {
			return
		}
		again, err := decodeMessage(m.Encode())
		if err != nil {
			t.Fatalf("sent on: %v", err)
		}
		if !bytes.Equal(again.Encode(), m.Encode()) {
			t.Fatalf("sent on: %+v, want %+v", again, m)
		}
	})
}

func TestDecodeMessage_namesWhatIsInvalid(t *testing.T) {
	t.Parallel()
	node := nodeID(1).UUID
	for want, m := range map[string]*message{
		"over the limit":      {Kind: kindProbe, Node: node, Name: strings.Repeat("x", maxMessage)},
		"reason is too long":  {Kind: kindProbe, Node: node, Why: Why{Reason: strings.Repeat("x", maxWhy+1)}},
		"address is too long": {Kind: kindProbe, Node: node, GuestAddr: strings.Repeat("x", maxAddr+1)},
		"without a node":      {Kind: kindProbe},
		"has no uuid":         {Kind: kindVote, Node: node, Update: &update{}},
		"buckets":             {Kind: kindAnswer, Diff: &diff{Buckets: make([]uint8, numBuckets+1)}},
	} {
		if _, err := decodeMessage(m.Encode()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
