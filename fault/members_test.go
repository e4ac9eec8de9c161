package fault

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/identity"
)

// I-07, C-20, C-23: every part of a joined failure arrives with its type, text,
// source, path and fields, through more relays, cancels among them; and the
// whole is no cancel.
func TestMembers_I07_D06_C23_eachKeepsItsSource(t *testing.T) {
	known := appTypes(t)
	leaf := actor("leaf")
	killer := actor("killer")
	mid := actor("mid")
	top := actor("top")
	got, _ := known.Unmarshal(known.Marshal(&diskError{Path: "p", Block: 2}, leaf))
	canceled, _ := known.Unmarshal(known.Marshal(&Canceled{Canceller: killer, Cause: errQuota}, leaf))
	err := fmt.Errorf("step 3: %w", errors.Join(canceled, errors.Join(fmt.Errorf("reading: %w", got), &LinkLost{Why: "silence"})))

	err, _ = known.Unmarshal(known.Marshal(err, mid))
	err, _ = (*Types)(nil).Unmarshal(Marshal(fmt.Errorf("relayed: %w", err), actor("unknowing")))
	err, _ = known.Unmarshal(known.Marshal(err, top))

	r := remote(t, err)
	if r.Source != mid || len(r.Path) != 3 || len(r.Members) != 3 || r.Type != "app.disk" || r.Dropped != 0 {
		t.Fatalf("got %+v", r)
	}
	c, ok := r.Members[0].(*Canceled)
	if !ok || c.Canceller != killer || c.Source != leaf || !reflect.DeepEqual(c.Path, []identity.ActorID{leaf, mid}) || !errors.Is(c, errQuota) {
		t.Errorf("first member %+v", r.Members[0])
	}
	second, third := remote(t, r.Members[1]), remote(t, r.Members[2])
	if second.Type != "app.disk" || second.Message != "disk: p, block 2" || second.Source != leaf || !reflect.DeepEqual(second.Path, []identity.ActorID{leaf, mid}) || second.Notes[0].Text != "reading" {
		t.Errorf("second member %+v", second)
	}
	if third.Type != "link_lost" || third.Source != mid || !reflect.DeepEqual(third.Path, []identity.ActorID{mid}) {
		t.Errorf("third member %+v", third)
	}
	if disk, ok := errors.AsType[*diskError](second); !ok || disk.Block != 2 {
		t.Errorf("second member %+v", second)
	}
	if lost, ok := errors.AsType[*LinkLost](err); !ok || lost.Why != "silence" {
		t.Errorf("no LinkLost in %v", err)
	}
	r.Members = nil
	if !errors.As(err, new(*diskError)) {
		t.Errorf("without its members, %+v is not of the kind of its first failure", r)
	}
	if _, ok := Cancellation(err); ok || errors.As(err, new(*Canceled)) {
		t.Errorf("%v is a cancel", err)
	}
}

// I-14: what is only one failure has no members, however it is wrapped.
func TestMembers_I14_singleFailuresHaveNone(t *testing.T) {
	for _, err := range []error{
		ErrBusy, fmt.Errorf("x: %w", ErrBusy), errors.Join(ErrBusy), errors.Join(nil, fmt.Errorf("x: %w", errors.Join(ErrBusy)), nil),
		over(t, ErrBusy, actor("a")), errors.Join(over(t, ErrBusy, actor("a"))),
	} {
		if r := remote(t, over(t, err, actor("b"), actor("c"))); r.Members != nil || r.Dropped != 0 || r.Type != "busy" {
			t.Errorf("%v became %+v", err, r)
		}
	}
}

// I-07: a tree of joins keeps its shape to a bounded depth; what is deeper is
// counted.
func TestMembers_I07_depthIsBounded(t *testing.T) {
	err := error(ErrBusy)
	for range 3 * maxDepth {
		err = fmt.Errorf("x: %w", errors.Join(ErrClosed, err))
	}
	got := over(t, err, actor("a"), actor("b"))
	depth := 0
	for r := remote(t, got); ; r = remote(t, r.Members[1]) {
		if len(r.Members) == 0 {
			if r.Dropped != 2 {
				t.Errorf("%d dropped at the end, want 2", r.Dropped)
			}
			break
		}
		depth++
	}
	if depth != maxDepth || !errors.Is(got, ErrBusy) && !errors.Is(got, ErrClosed) {
		t.Errorf("depth %d, want %d", depth, maxDepth)
	}
}

// I-07, I-15: a box has limits for members and bytes. Stacks are cut first, then the members' texts, then
// members, which are counted.
func TestMembers_I07_I15_sizeIsBounded(t *testing.T) {
	stack := &Panic{Value: "v", Stack: strings.Repeat("s", 2*maxStack)}
	text := errors.New(strings.Repeat("t", maxText))
	join := func(n int, errs ...error) error {
		for len(errs) < n {
			errs = append(errs, errs[0])
		}
		return errors.Join(errs...)
	}
	long := actor(strings.Repeat("n", 2*identity.MaxName))
	long.Node.Name = long.Name
	var hops []identity.ActorID
	for range maxPath + 1 {
		hops = append(hops, long)
	}
	far := over(t, text, hops...)
	for _, tt := range []struct {
		name    string
		err     error
		members int // At least.
		dropped int // At most.
		whole   bool
	}{
		{"small", join(maxMembers, ErrBusy), maxMembers, 0, true},
		{"many", join(maxMembers+10, ErrBusy), maxMembers, 10, true},
		{"many and nested", join(3, fmt.Errorf("x: %w", join(40, ErrBusy))), 2, 1, true},
		{"stacks", join(10, stack), 10, 0, true},
		{"texts", join(30, text), 30, 0, false},
		{"far", join(30, far), 4, 26, false},
		{"far and nested", join(3, fmt.Errorf("x: %w", join(20, far)), stack), 0, 3, false},
	} {
		by := long
		if tt.whole {
			by = actor("short")
		}
		data := Marshal(tt.err, by)
		if len(data) > maxBox {
			t.Errorf("%s: %d bytes", tt.name, len(data))
		}
		got, err := Unmarshal(data)
		if err != nil {
			t.Fatalf("%s: %v", tt.name, err)
		}
		r := remote(t, got)
		if len(r.Members) < tt.members || r.Dropped > tt.dropped || len(r.Members)+r.Dropped != len(members(tt.err)) {
			t.Errorf("%s: %d members and %d dropped of %d", tt.name, len(r.Members), r.Dropped, len(members(tt.err)))
		}
		if (r.Dropped > 0) != strings.Contains(r.Error(), fmt.Sprintf("(%d members left out)", r.Dropped)) {
			t.Errorf("%s: the text does not say what is missing", tt.name)
		}
		if want := members(tt.err)[0].Error(); tt.whole && remote(t, r.Members[0]).Message != want {
			t.Errorf("%s: a member's text was cut", tt.name)
		}
	}
}
