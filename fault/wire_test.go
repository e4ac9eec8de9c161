package fault

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/identity"
)

func actor(name string) identity.ActorID {
	return identity.ActorID{Name: name, UUID: identity.New(), Node: identity.NodeID{Name: "n-" + name, UUID: identity.New()}}
}

// over sends err from each actor to the next, as endpoints that return what
// they got.
func over(t *testing.T, err error, actors ...identity.ActorID) error {
	t.Helper()
	for _, a := range actors {
		got, e := Unmarshal(Marshal(err, a))
		if e != nil {
			t.Fatal(e)
		}
		err = fmt.Errorf("relayed: %w", got)
	}
	return err
}

// remote returns the RemoteError in err.
func remote(t *testing.T, err error) *RemoteError {
	t.Helper()
	r, ok := errors.AsType[*RemoteError](err)
	if !ok {
		t.Fatalf("got %v, want a RemoteError", err)
	}
	return r
}

// I-04 to I-06, I-10: source and type stay, through any number of hops, and
// each relay is in the path.
func TestRemoteError_I04_I05_I06_I10_sourceSurvivesRelays(t *testing.T) {
	hops := []identity.ActorID{actor("a"), actor("b"), actor("c"), actor("d"), actor("e")}
	for n := 1; n <= len(hops); n++ {
		r := remote(t, over(t, fmt.Errorf("reading: %w", errors.New("disk on fire")), hops[:n]...))
		if r.Type != "*errors.errorString" || r.Message != "reading: disk on fire" || r.Source != hops[0] || !reflect.DeepEqual(r.Path, hops[:n]) {
			t.Errorf("after %d hops: %+v", n, r)
		}
		want := strings.Repeat("relayed: ", n-1) + "a@n-a"
		for _, relay := range hops[1:n] {
			want += " via " + relay.String()
		}
		want += ": reading: disk on fire"
		if r.Error() != want {
			t.Errorf("text %q, want %q", r, want)
		}
	}
}

// What a relay wraps around an error stays, as the relay's.
func TestRemoteError_notes(t *testing.T) {
	a := actor("a")
	b := actor("b")
	c := actor("c")
	err, _ := Unmarshal(Marshal(errors.New("disk on fire"), a))
	for _, tt := range []struct{ format, want string }{
		{"step 3: %w", "step 3"},
		{"step 3: try 2: %w", "step 3: try 2"},
		{"step 3 (%w)", "step 3 (…)"},
		{"%w", ""},
	} {
		at, _ := Unmarshal(Marshal(fmt.Errorf(tt.format, err), b))
		r := remote(t, over(t, fmt.Errorf("whole: %w", at), c))
		var got []string
		for _, note := range r.Notes {
			got = append(got, note.By.Name+" "+note.Text)
		}
		want := []string{"b " + tt.want, "c whole"}
		if tt.want == "" {
			want = want[1:]
		}
		if !reflect.DeepEqual(got, want) || r.Message != "disk on fire" || r.Source != a || r.Type != "*errors.errorString" {
			t.Errorf("%q: got %q in %+v, want %q", tt.format, got, r, want)
		}
	}
}

// D-06, I-11, K-08, K-09: canceller, source and root cause are never rewritten.
func TestCanceled_D06_I11_K08_attributionSurvivesRelays(t *testing.T) {
	leaf := actor("leaf")
	mid := actor("mid")
	top := actor("top")
	killer := actor("killer")
	want := &Canceled{Canceller: killer, Cause: ErrBusy, Wave: identity.New(), Hop: 2, Span: [25]byte{1, 2, 3}}
	err := over(t, want, leaf, mid, top)
	c, ok := errors.AsType[*Canceled](err)
	if !ok {
		t.Fatalf("got %v", err)
	}
	if c.Canceller != killer || c.Source != leaf || len(c.Path) != 3 || c.Wave != want.Wave || c.Hop != 2 || c.Span != want.Span {
		t.Errorf("got %+v", c)
	}
	if !errors.Is(err, context.Canceled) || !errors.Is(err, ErrBusy) {
		t.Errorf("%v does not match context.Canceled and its cause", err)
	}
	if want := "canceled by killer@n-killer: too busy"; c.Error() != want {
		t.Errorf("text %q, want %q", c, want)
	}
	if r, ok := errors.AsType[*RemoteError](err); !ok || !r.Source.Equal(killer) {
		t.Errorf("the root cause is %v, want it to be the canceller's", r)
	}
}

// That a node has refused to run something is known to whom it refused. Who hears of it
// from others must not take it for a promise that nothing has run.
func TestMarshal_drainingIsForWhomItConcerns(t *testing.T) {
	a, b := actor("a"), actor("b")
	refused := over(t, fmt.Errorf("x: %w", ErrDraining), a)
	if !errors.Is(refused, ErrDraining) {
		t.Errorf("%v does not match", refused)
	}
	for what, err := range map[string]error{
		"relayed":  refused,
		"wrapped":  fmt.Errorf("I have run: %w", refused),
		"joined":   errors.Join(refused, ErrBusy),
		"a cause":  &Canceled{Canceller: b, Cause: refused, Wave: identity.New()},
		"one part": errors.Join(ErrBusy, refused),
	} {
		if err := over(t, err, b); errors.Is(err, ErrDraining) {
			t.Errorf("%s, %v still matches", what, err)
		}
	}
}

// I-01, K-02: every error of this package means the same on the other side, with
// all fields, after any number of relays.
func TestMarshal_I01_K02_ownTypesSurvive(t *testing.T) {
	for _, k := range own.values {
		if k.value == ErrDraining {
			continue // It concerns only who was refused.
		}
		if err := over(t, fmt.Errorf("x: %w", k.value), actor("a"), actor("b")); !errors.Is(err, k.value) {
			t.Errorf("%s: %v does not match", k.label, err)
		}
	}
	a, b := actor("a"), actor("b")
	for _, want := range []error{
		&LinkLost{Peer: a.Node, Why: "no echo"},
		&Overrun{Sender: a, Receiver: b, Endpoint: "e", Capacity: 64, Context: identity.New(), Queued: 64, StreamOpen: true, Policy: "fails"},
		&Lagged{Missed: 1 << 63},
		&BadMessage{What: "argument", Endpoint: "e", Want: "int", Why: "text"},
		&TooLarge{Size: 2, Limit: 1},
		&TooSlow{Actor: a, Grace: "3s"},
		&Exited{Actor: a, PID: 7, Status: "signal: killed", Output: "last words"},
	} {
		err := over(t, fmt.Errorf("x: %w", want), a, b, actor("c"))
		got := reflect.New(reflect.TypeOf(want))
		if !errors.As(err, got.Interface()) || !reflect.DeepEqual(got.Elem().Interface(), want) {
			t.Errorf("%v became %v", want, err)
		}
	}
}

// I-03, I-16: an unregistered type arrives as a label.
func TestMarshal_I03_unknownTypesAreLabels(t *testing.T) {
	err := over(t, &identity.NameError{Name: "x", Why: "is odd"}, actor("a"))
	r, _ := errors.AsType[*RemoteError](err)
	if r.Type != "*identity.NameError" || len(r.Unwrap()) != 0 || errors.As(err, new(*identity.NameError)) {
		t.Errorf("got %+v", r)
	}
}

// F-17, K-02: the text names both sides, the context, the buffer and the knob.
func TestOverrun_K02_textNamesTheKnob(t *testing.T) {
	o := &Overrun{Sender: actor("a"), Receiver: actor("b"), Endpoint: "ticks", Capacity: 64, Context: identity.New(), Queued: 63, Policy: "fails"}
	for _, want := range []string{"a@n-a", "b@n-b", `"ticks"`, o.Context.String(), "buffer of 64", "63 messages", "has not begun to read", `"fails"`, "cluster.Buffer", "OverrunDrops", "OverrunBlocks"} {
		if !strings.Contains(o.Error(), want) {
			t.Errorf("%q does not say %q", o, want)
		}
	}
	o.StreamOpen = true
	if !strings.Contains(o.Error(), "reads too slowly") {
		t.Errorf("%q does not say that the receiver reads", o)
	}
}
