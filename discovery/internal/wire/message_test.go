package wire

import (
	"bytes"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

var (
	testNode  = identity.NodeID{Name: "n1", UUID: identity.UUID{0: 'n', 6: 0x70, 15: 1}}
	testActor = identity.UUID{0: 'a', 6: 0x70, 15: 1}
)

// samples returns valid messages. The first one registers an actor.
func samples() []*Message {
	register := Op{Seq: 1, Actor: testActor, Name: "bob", Endpoints: []string{"greet"}, Registered: 7}
	deregister := Op{Seq: 2, Actor: testActor, Gone: &Why{"over", "alice"}}
	id := testNode
	first := Head{Node: id, Epoch: 2, Seq: 1, Hash: EntryHash(testActor, 1)}
	h := Head{Node: id, Epoch: 2, Seq: 2}
	ts := []Tombstone{{Node: id, Inc: math.MaxUint64, Reason: "left", By: "r", At: 1}}
	return []*Message{
		{Kind: KindUpdate, Update: &Update{Head: first, Ops: []Op{register}}},
		{Kind: KindUpdate, Update: &Update{Head: h, Ops: []Op{deregister}}},
		{Kind: KindUpdate, From: "r", Update: &Update{Head: first, Ops: []Op{register}, Parts: 1}},
		{Kind: KindLeave, Update: &Update{Head: h}},
		{Kind: KindAck, Update: &Update{Head: h}},
		{Kind: KindProbe, Node: id.UUID, Actor: testActor},
		{Kind: KindAlive, Has: true, Update: &Update{Head: h}},
		{Kind: KindPull, Node: id.UUID},
		{Kind: KindTombstone, Tombstones: ts},
		{Kind: KindState, Heads: []Sighting{{h, time.Second}}, Tombstones: ts},
		{Kind: KindEvidence, Node: id.UUID, Why: Why{Reason: "reset"}},
		{Kind: KindQuery, Name: "bob"},
		{Kind: KindAnswer, Found: []FoundActor{{identity.ActorID{Name: "bob", UUID: testActor, Node: id}, 7}}},
		{Kind: KindName, Name: "bob"},
		{Kind: KindNode, Node: id.UUID, State: NodeGone},
	}
}

func TestDecode_refusesInvalidMessages(t *testing.T) {
	bad := map[string]func(m *Message){
		"without":         func(m *Message) { m.Update = nil },
		"has no uuid":     func(m *Message) { m.Update.Head.Node.UUID = identity.UUID{} },
		"is empty":        func(m *Message) { m.Update.Ops[0].Name = "" },
		"U+0007":          func(m *Message) { m.Update.Ops[0].Endpoints = []string{"a\ab"} },
		"after 0":         func(m *Message) { m.Update.Ops[0].Seq = 0 },
		"in a log of":     func(m *Message) { m.Update.Ops[0].Seq = 3 },
		"follows 1":       func(m *Message) { m.Update.Head.Seq = 9; m.Update.Ops = append(m.Update.Ops, Op{Seq: 3}) },
		"part 2 of 2":     func(m *Message) { m.Update.Part, m.Update.Parts = 2, 2 },
		"that is gone":    func(m *Message) { m.Update.Parts = 1; m.Update.Ops[0].Gone = &Why{} },
		"reason is too":   func(m *Message) { m.Update.Ops[0].Gone = &Why{Reason: strings.Repeat("x", MaxWhy+1)} },
		"1025 endpoints":  func(m *Message) { m.Update.Ops[0].Endpoints = make([]string, maxEndpoints+1) },
		"name \"\" is em": func(m *Message) { m.Kind = KindQuery },
	}
	for want, spoil := range bad {
		m := samples()[0]
		m.Update = &Update{m.Update.Head, []Op{m.Update.Ops[0]}, 0, 0}
		spoil(m)
		if _, err := Decode(m.Encode()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("decode = %v, want %q", err, want)
		}
	}
	if _, err := Decode(make([]byte, maxMessage+1)); err == nil {
		t.Error("a message over the limit was read")
	}
	m := samples()[0].Encode()
	if _, err := Decode(bytes.Replace(m, []byte{0, Version}, []byte{0, Version + 1}, 1)); err == nil || !strings.Contains(err.Error(), "version 2") {
		t.Errorf("decode of version 2 = %v, want a refusal", err)
	}
}

func TestClip_makesTextFit(t *testing.T) {
	for _, s := range []string{"short", strings.Repeat("ü", MaxWhy), "bad\xff", strings.Repeat("\xff", 2*MaxWhy)} {
		got := Clip(s)
		m := &Message{Kind: KindEvidence, Node: testNode.UUID, Why: Why{Reason: got}}
		if _, err := Decode(m.Encode()); err != nil {
			t.Errorf("clip(%.20q): %v", s, err)
		}
	}
}

func TestOp_undoesEntry(t *testing.T) {
	e := Entry{identity.ActorID{Name: "bob", UUID: testActor, Node: testNode}, []string{"greet"}, 7, time.Unix(1, 5).UTC()}
	if got := OpOf(e).Entry(testNode); got.Actor != e.Actor || got.Seq != e.Seq || !got.Registered.Equal(e.Registered) {
		t.Errorf("there and back: %+v, want %+v", got, e)
	}
}

// FuzzDecode checks that a message that Decode accepts means the same when it is forwarded. FuzzMerge in package
// server checks that it can be merged.
func FuzzDecode(f *testing.F) {
	for _, m := range samples() {
		f.Add(m.Encode())
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		m, err := Decode(data)
		if err != nil {
			return
		}
		again, err := Decode(m.Encode())
		if err != nil {
			t.Fatalf("sent on: %v", err)
		}
		if !bytes.Equal(again.Encode(), m.Encode()) {
			t.Fatalf("sent on: %+v, want %+v", again, m)
		}
	})
}
