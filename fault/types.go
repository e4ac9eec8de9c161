package fault

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"unicode"
	"unicode/utf8"

	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/codec/value"
)

// Types is a set of error types and values that keep their identity across nodes, provided that both nodes
// registered them. A nil *Types contains only those of this package. Types is immutable and safe for
// concurrent use.
type Types struct {
	base   *Types // The types of this package. Nil in that set itself.
	labels map[string]*kind
	types  map[reflect.Type]*kind
	values []*kind // In the order of registration.
}

// A Registration gives an error type or value a label on the wire. [Type] and [Value] make one. The
// zero Registration is invalid. Registrations are comparable: those of the same label and the same
// type or value are equal.
type Registration struct{ kind }

// A kind is the type or value that a label stands for.
type kind struct {
	label   string
	typ     reflect.Type // The registered type, or nil for a value.
	lenient bool         // Whether decoding ignores unknown fields of typ.
	value   error        // The registered value, or nil for a type.
}

// Type registers the type T. Its exported fields travel as the values of calls do. Decoding is
// strict: if the sender has a field that T lacks, or a value does not fit, only label and text
// remain. Errors that T wraps need registrations of their own.
//
// Never change a label or use it for something else. It should name the program and the meaning,
// such as "shop.card_declined".
func Type[T error](label string) Registration {
	return Registration{kind{label: label, typ: reflect.TypeFor[T]()}}
}

// Value registers the value err, such as one made by errors.New. An error that matches it at its
// source, by errors.Is, matches it where it arrives.
func Value(label string, err error) Registration {
	if err != nil && !same(err, err) {
		err = &incomparableError{err}
	}
	return Registration{kind{label: label, value: err}}
}

// An incomparableError holds a value that would make == on its Registration panic. NewTypes rejects it.
type incomparableError struct{ error }

// NewTypes combines registrations. It reports all mistakes in them at once.
func NewTypes(registrations ...Registration) (*Types, error) {
	return newTypes(own, registrations...)
}

func newTypes(base *Types, registrations ...Registration) (*Types, error) {
	t := &Types{base: base, labels: map[string]*kind{}, types: map[reflect.Type]*kind{}}
	var mistakes []error
	for _, r := range registrations {
		if err := t.add(&r.kind); err != nil {
			mistakes = append(mistakes, fmt.Errorf("error type %.80q: %w", r.label, err))
		}
	}
	if mistakes != nil {
		return nil, errors.Join(mistakes...)
	}
	return t, nil
}

// add registers k, and returns everything that is wrong with it. It adds even an invalid k, so that later
// duplicates are reported too.
func (t *Types) add(k *kind) error {
	mistakes := []error{checkLabel(k.label), k.check()}
	if t.byLabel(k.label) != nil {
		mistakes = append(mistakes, errors.New("the label is taken"))
	}
	if k.typ != nil {
		if other := t.byType(k.typ); other != nil {
			mistakes = append(mistakes, fmt.Errorf("type %v has the label %q already", k.typ, other.label))
		}
		t.types[k.typ] = k
	} else if k.value != nil {
		if other := t.hasValue(k.value); other != nil {
			mistakes = append(mistakes, fmt.Errorf("the value has the label %q already", other.label))
		}
		t.values = append(t.values, k)
	}
	t.labels[k.label] = k
	return errors.Join(mistakes...)
}

// maxLabel bounds the labels of registrations, in bytes.
const maxLabel = 64

func checkLabel(label string) error {
	switch {
	case label == "":
		return errors.New("the label is empty")
	case len(label) > maxLabel:
		return fmt.Errorf("the label is %d bytes long, more than %d", len(label), maxLabel)
	case !utf8.ValidString(label):
		return errors.New("the label is not valid UTF-8")
	}
	for _, r := range label {
		if !unicode.IsPrint(r) {
			return fmt.Errorf("the label contains %U", r)
		}
	}
	if label == new(Canceled).ErrorType() || label == new(Panic).ErrorType() {
		return errors.New("the label is taken")
	}
	return nil
}

// check returns an error if the type or value of k cannot be sent. It tests a type by encoding and decoding
// its zero value.
func (k *kind) check() (err error) {
	if k.typ == nil {
		if e, ok := errors.AsType[*incomparableError](k.value); ok {
			return fmt.Errorf("a %T cannot be compared", e.error)
		}
		switch {
		case k.value == nil:
			return errors.New("there is no value")
		case !same(Sane(k.value), k.value):
			return fmt.Errorf("a %T that is no sane error, or cannot be compared", k.value)
		case errors.Is(k.value, context.Canceled):
			return errors.New("a cancel travels by itself")
		}
		return nil
	}
	switch k.typ {
	case reflect.TypeFor[*Canceled](), reflect.TypeFor[*RemoteError](), reflect.TypeFor[*Panic]():
		return fmt.Errorf("%v travels by itself", k.typ)
	}
	if k.typ.Kind() == reflect.Interface {
		return fmt.Errorf("%v is an interface, not a type of errors", k.typ)
	}
	if k.lenient { // It is a type of this package. A test tries those, so that not every start of a program does.
		return nil
	}
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("%v cannot travel: its zero value panics: %v", k.typ, r)
		}
	}()
	target, made := k.new()
	data, err := value.Marshal(target)
	if err == nil {
		err = k.unmarshal(data, target)
	}
	if err != nil {
		return fmt.Errorf("%v cannot travel: %w", k.typ, err)
	}
	_ = made()
	return nil
}

// new returns a target for decoding the fields of an error of type k, and a function that then
// returns the error.
func (k *kind) new() (target any, made func() error) {
	if k.typ.Kind() == reflect.Pointer {
		p := reflect.New(k.typ.Elem())
		return p.Interface(), func() error { return p.Interface().(error) }
	}
	p := reflect.New(k.typ)
	return p.Interface(), func() error { return p.Elem().Interface().(error) }
}

// unmarshal decodes the fields of an error of type k.
func (k *kind) unmarshal(data []byte, target any) error {
	if k.lenient {
		return value.Unmarshal(data, target)
	}
	return value.UnmarshalStrict(data, target)
}

// decode returns the error that k stands for, with the fields in detail. The type may have its own
// decoder, which might panic on data that a peer made up.
func (k *kind) decode(detail []byte) (known, err error) {
	if k.typ == nil {
		return k.value, nil
	}
	defer func() {
		if r := recover(); r != nil {
			known, err = nil, fmt.Errorf("%v panics over them: %v", k.typ, r)
		}
	}()
	target, made := k.new()
	if err := k.unmarshal(detail, target); err != nil {
		return nil, err
	}
	if known = Sane(made()); reflect.TypeOf(known) != k.typ {
		return nil, known
	}
	return known, nil
}

// own holds the types of this package, which every Types includes. Never change a released label.
var own = must.Get(newTypes(nil,
	Value("closed", ErrClosed),
	Value("not_found", ErrNotFound),
	Value("no_endpoint", ErrNoEndpoint),
	Value("wrong_kind", ErrWrongKind),
	Value("not_started", ErrNotStarted),
	Value("unreachable", ErrUnreachable),
	Value("busy", ErrBusy),
	Value(draining, ErrDraining),
	Value("restarts", ErrRestarts),
	Value("misuse", ErrMisuse),
	Value("tandem_denied", ErrDenied), // Released programs may have registered "denied" themselves.
	Value("tandem_moved", ErrMoved),
	Value("deadline", context.DeadlineExceeded),
	ours[*LinkLost](),
	ours[*Overrun](),
	ours[*Lagged](),
	ours[*BadMessage](),
	ours[*TooLarge](),
	ours[*TooSlow](),
	ours[*Exited](),
	ours[*Incompatible](),
))

// draining is the label of [ErrDraining]. Relays drop it.
const draining = "draining"

// ours registers a type of this package. Later versions may add fields, which this one ignores.
func ours[T typed]() Registration {
	var zero T
	r := Type[T](zero.ErrorType())
	r.lenient = true
	return r
}

// typed is an error with a stable label.
type typed interface {
	error
	ErrorType() string
}

// known returns t, or the types of this package if t is nil.
func (t *Types) known() *Types {
	if t == nil {
		return own
	}
	return t
}

func (t *Types) byLabel(label string) *kind {
	for ; t != nil; t = t.base {
		if k := t.labels[label]; k != nil {
			return k
		}
	}
	return nil
}

func (t *Types) byType(typ reflect.Type) *kind {
	for ; t != nil; t = t.base {
		if k := t.types[typ]; k != nil {
			return k
		}
	}
	return nil
}

// hasValue returns the kind that was registered with exactly the value err, or nil.
func (t *Types) hasValue(err error) *kind {
	for ; t != nil; t = t.base {
		for _, k := range t.values {
			if same(err, k.value) {
				return k
			}
		}
	}
	return nil
}

// byValue returns the kinds whose value err is or matches.
func (t *Types) byValue(err error) (kinds []*kind) {
	is, _ := err.(interface{ Is(error) bool })
	for ; t != nil; t = t.base {
		for _, k := range t.values {
			if same(err, k.value) || is != nil && is.Is(k.value) {
				kinds = append(kinds, k)
			}
		}
	}
	return kinds
}
