package fault

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"
	"testing"

	"github.com/fxamacker/cbor/v2"
)

// diskError is an application's error.
type diskError struct {
	Path  string
	Block uint64
	inner error
}

func (e *diskError) Error() string { return fmt.Sprintf("disk: %s, block %d", e.Path, e.Block) }
func (e *diskError) Unwrap() error { return e.inner }

// diskError2 is another version of it.
type diskError2 struct{ Path, Sector string }

func (e *diskError2) Error() string { return "disk2" }

// codeError is an error of a value type.
type codeError int

func (e codeError) Error() string { return fmt.Sprintf("code %d", int(e)) }

// touchyError cannot live without what does not travel.
type touchyError struct {
	Text  string
	inner *diskError
}

func (e *touchyError) Error() string {
	if e.Text == "" {
		return ""
	}
	return e.inner.Path
}

type (
	sliceError []string
	funcError  struct{ F func() }
)

func (sliceError) Error() string { return "slice" }
func (funcError) Error() string  { return "func" }

var errQuota = errors.New("quota")

func types(t *testing.T, registrations ...Registration) *Types {
	t.Helper()
	types, err := NewTypes(registrations...)
	if err != nil {
		t.Fatal(err)
	}
	return types
}

func appTypes(t *testing.T) *Types {
	return types(t, Type[*diskError]("app.disk"), Type[codeError]("app.code"), Value("app.quota", errQuota))
}

// I-02, I-03, I-16: who registered a type gets it back, also when relays in the
// middle, and at the end, do not know it. Several may be in one error.
func TestTypes_I02_I03_rebuiltBehindUnknowingRelays(t *testing.T) {
	known := appTypes(t)
	disk := &diskError{Path: "/dev/sda", Block: 1 << 60, inner: fmt.Errorf("x: %w", errQuota)}
	for _, want := range []error{disk, codeError(7), errQuota} {
		data := known.Marshal(fmt.Errorf("reading: %w", want), actor("source"))
		var err error
		for i := range 6 {
			got, e := (*Types)(nil).Unmarshal(data)
			if e != nil {
				t.Fatal(e)
			}
			if errors.As(got, new(*diskError)) || errors.As(got, new(codeError)) || errors.Is(got, errQuota) || remote(t, got).Flaw != "" {
				t.Errorf("relay %d rebuilt %+v", i, got)
			}
			data = Marshal(fmt.Errorf("relayed: %w", got), actor("relay"))
		}
		if err, _ = known.Unmarshal(data); len(remote(t, err).Path) != 7 {
			t.Errorf("got %+v", err)
		}
		var gotDisk *diskError
		var gotCode codeError
		switch {
		case want == error(disk) && (!errors.As(err, &gotDisk) || gotDisk.Path != disk.Path || gotDisk.Block != disk.Block || !errors.Is(err, errQuota) || remote(t, err).Type != "app.disk"),
			want == error(codeError(7)) && (!errors.As(err, &gotCode) || gotCode != 7),
			want == errQuota && (!errors.Is(err, errQuota) || remote(t, err).Type != "app.quota"):
			t.Errorf("%v became %v", want, err)
		}
	}
}

// What a relay's own registered type wraps around another's failure is not lost,
// and changes nothing else.
func TestTypes_relayAddsItsOwn(t *testing.T) {
	known := appTypes(t)
	a, b := actor("a"), actor("b")
	err, _ := known.Unmarshal(known.Marshal(errQuota, a))
	err, _ = known.Unmarshal(known.Marshal(&diskError{Path: "p", inner: err}, b))
	r := remote(t, err)
	if r.Type != "app.quota" || r.Source != a || !errors.As(err, new(*diskError)) || !errors.Is(err, errQuota) {
		t.Errorf("got %+v", r)
	}
}

// I-03: what does not decode is a label with a text, and says so; nothing else
// is lost.
func TestTypes_I03_noSecondaryFailure(t *testing.T) {
	a := actor("a")
	sent := appTypes(t).Marshal(fmt.Errorf("%w: %w", &diskError{Path: "p", Block: 3}, ErrBusy), a)
	other := types(t, Type[*diskError2]("app.disk"))
	err, e := other.Unmarshal(sent)
	if e != nil {
		t.Fatal(e)
	}
	r := remote(t, err)
	if errors.As(err, new(*diskError2)) || r.Type != "app.disk" || !strings.Contains(r.Message, "disk: p, block 3") || !errors.Is(err, ErrBusy) || !strings.Contains(r.Flaw, `"app.disk"`) || !strings.Contains(r.Error(), r.Flaw) {
		t.Errorf("got %+v", r)
	}
	// It is passed on unharmed all the same.
	err, _ = appTypes(t).Unmarshal(other.Marshal(err, actor("b")))
	if disk, ok := errors.AsType[*diskError](err); !ok || disk.Block != 3 {
		t.Errorf("got %+v", err)
	}
}

// A rebuilt error whose methods panic is not handed out.
func TestTypes_I03_touchyErrorsStayLabels(t *testing.T) {
	known := types(t, Type[*touchyError]("app.touchy"))
	err, e := known.Unmarshal(known.Marshal(&touchyError{Text: "x", inner: &diskError{Path: "p"}}, actor("a")))
	if e != nil {
		t.Fatal(e)
	}
	if r := remote(t, err); errors.As(err, new(*touchyError)) || r.Message != "p" || r.Flaw == "" {
		t.Errorf("got %+v", r)
	}
}

// rawError and packedError are two versions of an error. The newer one packs itself, and
// trusts that what comes is as long as what it packs.
type (
	rawError    []byte
	packedError uint32
)

func (rawError) Error() string    { return "raw" }
func (packedError) Error() string { return "packed" }
func (e packedError) MarshalBinary() ([]byte, error) {
	return binary.BigEndian.AppendUint32(nil, uint32(e)), nil
}

func (e *packedError) UnmarshalBinary(data []byte) error {
	*e = packedError(binary.BigEndian.Uint32(data))
	return nil
}

// Whatever a peer sends, a type that panics over it does not take the node along.
func TestTypes_I03_typesThatPanicStayLabels(t *testing.T) {
	known := types(t, Type[packedError]("app.packed"))
	err, e := known.Unmarshal(types(t, Type[rawError]("app.packed")).Marshal(rawError{1}, actor("a")))
	if r := remote(t, err); e != nil || errors.As(err, new(packedError)) || r.Type != "app.packed" || r.Message != "raw" || r.Flaw == "" {
		t.Errorf("got %+v, %v", r, e)
	}
	err, _ = known.Unmarshal(known.Marshal(packedError(7), actor("a")))
	if got, ok := errors.AsType[packedError](err); !ok || got != 7 {
		t.Errorf("got %+v", err)
	}
}

// Fields that are too large for the wire leave the label and the text.
func TestTypes_I15_largeFieldsAreDropped(t *testing.T) {
	known := appTypes(t)
	err, e := known.Unmarshal(known.Marshal(&diskError{Path: strings.Repeat("p", maxDetail)}, actor("a")))
	if r := remote(t, err); e != nil || errors.As(err, new(*diskError)) || r.Type != "app.disk" || r.Flaw == "" {
		t.Errorf("got %+v, %v", r, e)
	}
}

// I-16: a text that looks like a label is none: neither an error that calls
// itself so, nor a Go type's name.
func TestTypes_I16_labelsAreNotTypes(t *testing.T) {
	known := types(t, Value("*errors.errorString", errQuota), Value("app.named", io.EOF))
	for _, err := range []error{errors.New("x"), named("app.named"), named("busy"), named("canceled")} {
		got, _ := known.Unmarshal(known.Marshal(err, actor("a")))
		if errors.Is(got, errQuota) || errors.Is(got, io.EOF) || errors.Is(got, ErrBusy) || errors.Is(got, context.Canceled) {
			t.Errorf("%v became %+v", err, got)
		}
	}
}

type named string

func (e named) Error() string     { return "named" }
func (e named) ErrorType() string { return string(e) }

// I-02: an error may be of several kinds, up to a bound; the outermost are kept.
func TestTypes_I02_manyKindsInOne(t *testing.T) {
	var all []Registration
	var values []error
	err := errors.New("x")
	for i := range maxMarks + 2 {
		values = append(values, errors.New("v"))
		all = append(all, Value(fmt.Sprint("app.v", i), values[i]))
		err = &alsoError{values[i], err}
	}
	known := types(t, all...)
	got, e := known.Unmarshal(known.Marshal(err, actor("a")))
	if e != nil {
		t.Fatal(e)
	}
	for i, value := range values {
		if errors.Is(got, value) != (i >= 2) {
			t.Errorf("value %d of %d: found is %v", i, len(values), i < 2)
		}
	}
}

// I-06: what a relay adds never displaces what the source said.
func TestTypes_I06_sourceKindsComeFirst(t *testing.T) {
	all := []Registration{Value("app.quota", errQuota)}
	var values []error
	for i := range maxMarks {
		values = append(values, errors.New("v"))
		all = append(all, Value(fmt.Sprint("app.v", i), values[i]))
	}
	known := types(t, all...)
	err, _ := known.Unmarshal(known.Marshal(errQuota, actor("a")))
	for _, value := range values {
		err = &alsoError{value, err}
	}
	if err, _ = known.Unmarshal(known.Marshal(err, actor("b"))); !errors.Is(err, errQuota) || !errors.Is(err, values[1]) || errors.Is(err, values[0]) {
		t.Errorf("got %+v", err)
	}
}

// alsoError is a value, and wraps another error.
type alsoError struct{ value, inner error }

func (e *alsoError) Error() string        { return "also" }
func (e *alsoError) Is(target error) bool { return target == e.value }
func (e *alsoError) Unwrap() error        { return e.inner }

// A later version's fields do not hide the errors of this package.
func TestTypes_ownFieldsMayGrow(t *testing.T) {
	data, _ := cbor.Marshal(map[int]any{1: 7, 99: "new"})
	if got, err := own.byLabel("lagged").decode(data); err != nil || got.(*Lagged).Missed != 7 {
		t.Errorf("got %v, %v", got, err)
	}
}

// All mistakes are reported together.
func TestNewTypes_mistakes(t *testing.T) {
	for _, tt := range []struct {
		want string
		r    []Registration
	}{
		{"label is empty", []Registration{Value("", io.EOF)}},
		{"no value", []Registration{{}}},
		{"no value", []Registration{Value("x", nil)}},
		{"65 bytes", []Registration{Value(strings.Repeat("x", 65), io.EOF)}},
		{"contains U+0007", []Registration{Value("a\a", io.EOF)}},
		{"not valid UTF-8", []Registration{Value("\xff", io.EOF)}},
		{"label is taken", []Registration{Value("x", io.EOF), Value("x", errQuota)}},
		{"label is taken", []Registration{Value("busy", io.EOF)}},
		{"label is taken", []Registration{Type[*diskError]("link_lost")}},
		{"label is taken", []Registration{Value("canceled", io.EOF)}},
		{"label is taken", []Registration{Value("panic", io.EOF)}},
		{`has the label "x" already`, []Registration{Value("x", io.EOF), Value("y", io.EOF)}},
		{`has the label "busy" already`, []Registration{Value("y", ErrBusy)}},
		{`has the label "x" already`, []Registration{Type[codeError]("x"), Type[codeError]("y")}},
		{`has the label "overrun" already`, []Registration{Type[*Overrun]("y")}},
		{"is an interface", []Registration{Type[error]("x")}},
		{"travels by itself", []Registration{Type[*Canceled]("x")}},
		{"travels by itself", []Registration{Type[*RemoteError]("x")}},
		{"travels by itself", []Registration{Value("x", context.Canceled)}},
		{"cannot travel", []Registration{Type[funcError]("x")}},
		{"cannot be compared", []Registration{Value("x", sliceError{})}},
		{"no sane error", []Registration{Value("x", (*nilError)(nil))}},
	} {
		_, err := NewTypes(append(tt.r, Value("z\a", errors.New("z")))...)
		if err == nil || !strings.Contains(err.Error(), tt.want) || !strings.Contains(err.Error(), `"z\a"`) {
			t.Errorf("got %v, want %q and the mistake in z", err, tt.want)
		}
	}
	types(t, Value(strings.Repeat("x", 64), errQuota), Type[sliceError]("slice"))
}

// Decoding is strict: fields that the type does not have do not pass.
func TestTypes_unknownFieldsDoNotPass(t *testing.T) {
	k := appTypes(t).labels["app.disk"]
	for _, detail := range []map[string]any{{"Path": "p", "More": 1}, {"Path": 1}} {
		data, _ := cbor.Marshal(detail)
		if got, err := k.decode(data); err == nil {
			t.Errorf("%v became %v", detail, got)
		}
	}
	data, _ := cbor.Marshal(map[string]any{"Path": "p"})
	if got, err := k.decode(data); err != nil || !reflect.DeepEqual(got, &diskError{Path: "p"}) {
		t.Errorf("got %v, %v", got, err)
	}
}

func TestRegistration_isComparable(t *testing.T) {
	all := func() []Registration {
		return []Registration{
			{},
			Type[*diskError]("disk"), Type[*diskError]("other"), Type[codeError]("disk"), ours[*LinkLost](),
			Value("disk", io.EOF), Value("disk", io.ErrClosedPipe), Value("disk", codeError(1)), Value("disk", nil),
		}
	}
	index := make(map[Registration]int)
	for i, r := range all() {
		index[r] = i
	}
	for want, r := range all() {
		if got, ok := index[r]; !ok || got != want {
			t.Errorf("registration %d equals registration %d (found: %v)", want, got, ok)
		}
	}
	a, b := Value("x", sliceError{"a"}), Value("x", sliceError{"b"})
	if a == b {
		t.Error("registrations of different values that cannot be compared are equal")
	}
}

func TestTypes_ownCanTravel(t *testing.T) {
	t.Parallel()
	for _, k := range own.types {
		strict := kind{label: k.label, typ: k.typ}
		if err := strict.check(); err != nil {
			t.Error(err)
		}
	}
}
