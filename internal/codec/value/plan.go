package value

import (
	"encoding/json"
	"math/big"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fxamacker/cbor/v2"
)

// A plan says how the values of one type are encoded and decoded. It never changes after planOf has
// returned it.
type plan struct {
	typ       reflect.Type
	key, elem *plan
	layout         // Set only for a struct.
	methods        // The marshalers of the type.
	isLeaf    bool // Package cbor calls its marshalers, so its parts do not matter.

	// base is the underlying type with which package cbor can encode and decode the value without calling a
	// method. It is nil for containers.
	base reflect.Type

	own    traits // The traits of the type itself.
	traits traits // The traits of the type and of all its parts.
}

// traits say why a type needs more than package cbor does. Most types have none.
type traits uint16

const (
	walkToEncode traits = 1 << iota // Package cbor could lose data or recurse without end.
	walkToDecode                    // The encoder may write a form that package cbor does not read.
	holdsAny                        // The type has an interface without methods.
	dropsFields                     // The type has fields that are not sent.
	compoundKeys                    // The type has a map whose keys may be unusable in a map[any]any.
	cborForm                        // The type has names or a form that encoding/json does not know.
	jsonForm                        // encoding/json writes something other than the converted CBOR.
	holdsArray                      // The type has an array, which decoders would cut or pad.
	holdsFloat32                    // The type has a float32, to which decoders would round a number.
	holdsFloat64                    // The same for a float64.

	mayNotFit = holdsArray | holdsFloat32 | holdsFloat64 // See [fitChecker].
)

func (p *plan) has(t traits) bool { return p.traits&t != 0 }

var (
	anyType      = reflect.TypeFor[any]()
	bytesType    = reflect.TypeFor[[]byte]()
	timeType     = reflect.TypeFor[time.Time]()
	durationType = reflect.TypeFor[time.Duration]()
	bigType      = reflect.TypeFor[big.Int]()
	tagType      = reflect.TypeFor[cbor.Tag]()
	numberType   = reflect.TypeFor[json.Number]()
)

// basicTypes has the predeclared type of each kind that can be sent.
var basicTypes = func() map[reflect.Kind]reflect.Type {
	types := make(map[reflect.Kind]reflect.Type)
	for _, v := range []any{false, "", 0, int8(0), int16(0), int32(0), int64(0), uint(0), uint8(0), uint16(0), uint32(0), uint64(0), float32(0), 0.0} {
		types[reflect.TypeOf(v).Kind()] = reflect.TypeOf(v)
	}
	return types
}()

// baseOf returns [plan.base] for t.
func baseOf(t reflect.Type) reflect.Type {
	switch kind := t.Kind(); {
	case (kind == reflect.Slice || kind == reflect.Array) && t.Elem().Kind() == reflect.Uint8:
		return bytesType
	case kind != reflect.Struct:
		return basicTypes[kind]
	case t.ConvertibleTo(timeType):
		return timeType
	case t.ConvertibleTo(bigType):
		return bigType
	}
	return nil
}

var (
	plans sync.Map // Maps each reflect.Type that has been used to its plan.
	// recent caches plans by the address of the type. It is faster than plans, and every value needs a lookup.
	recent [256]atomic.Pointer[plan]
)

// planOf returns the plan of t.
func planOf(t reflect.Type) *plan {
	slot := &recent[reflect.ValueOf(t).Pointer()/32%uintptr(len(recent))]
	p := slot.Load()
	if p == nil || p.typ != t {
		p = findPlan(t)
		slot.Store(p)
	}
	return p
}

// findPlan returns the plan of t. The first call for a type builds it.
func findPlan(t reflect.Type) *plan {
	if known, ok := plans.Load(t); ok {
		return known.(*plan)
	}
	b := planner{made: make(map[reflect.Type]*plan), open: make(map[*plan]bool)}
	root := b.plan(t)
	for changed := true; changed; { // A recursive type needs several rounds.
		changed = false
		for _, p := range b.made {
			all := p.inherit()
			changed, p.traits = changed || all != p.traits, all
		}
	}
	for t, p := range b.made {
		plans.Store(t, p)
	}
	return root
}

// A planner makes the plans of a type and of its parts.
type planner struct {
	made map[reflect.Type]*plan
	open map[*plan]bool // The plans that contain the one that is being made.
}

// plan returns the plan of t with its own traits. findPlan adds the traits of the parts.
func (b *planner) plan(t reflect.Type) *plan {
	if p := b.made[t]; p != nil {
		if b.open[p] { // A value of this type can contain itself.
			p.own |= walkToEncode
		}
		return p
	}
	if known, ok := plans.Load(t); ok {
		return known.(*plan)
	}
	p := &plan{typ: t, methods: methodsOf(t), base: baseOf(t)}
	b.made[t], b.open[p] = p, true
	defer delete(b.open, p)
	switch t.Kind() {
	case reflect.Map:
		p.key = b.plan(t.Key())
		fallthrough
	case reflect.Pointer, reflect.Slice, reflect.Array:
		p.elem = b.plan(t.Elem())
	case reflect.Struct:
		p.layout = layoutOf(t)
		for i := range p.fields {
			p.fields[i].plan = b.plan(p.fields[i].typ)
		}
	}
	// Package cbor prefers CBOR methods to binary ones, for each direction by itself.
	used := p.writes | p.reads
	hasNativePair := p.pairs&byCBOR != 0 || p.pairs&byBinary != 0 && used&byCBOR == 0
	p.isLeaf = hasNativePair && p.embedded&native == 0 && t != timeType
	p.isLeaf = p.isLeaf || t == bigType
	p.own |= p.jsonTraits() | fitTraits[t.Kind()]
	if p.isLeaf {
		p.own &^= walkToEncode
		// The type may fail to read its own zero value, see decoder.marshaled.
		if len(p.fields) > 0 && p.pairs&byCBOR == 0 {
			p.own |= walkToDecode
		}
	} else {
		p.own |= p.cborTraits()
	}
	return p
}

// cborTraits returns the traits that matter between Go programs, for a type that is not a leaf.
func (p *plan) cborTraits() (own traits) {
	const walk = walkToEncode | walkToDecode
	if p.typ == timeType {
		return walkToEncode
	}
	if (p.writes|p.reads)&native != 0 {
		own |= walk
	}
	switch p.typ.Kind() {
	case reflect.Interface:
		if p.typ.NumMethod() > 0 {
			return walk
		}
		return walkToEncode | holdsAny
	case reflect.Pointer:
		switch p.elem.typ.Kind() { // See tagPointer.
		case reflect.Slice, reflect.Map:
			own |= walkToEncode
		case reflect.Pointer, reflect.Interface:
			own |= walk
		}
	case reflect.Map:
		keyWritesOwnCBOR := p.key.isLeaf && p.key.pairs&byCBOR != 0 // That may be a list or a map.
		if p.key.base == nil || p.key.base == bigType || keyWritesOwnCBOR {
			own |= compoundKeys
		}
	case reflect.Struct:
		mayHideData := len(p.hidden) > 0 && (p.isOpaque || p.pairs != 0)
		if p.hasExtras || p.needsSetting || mayHideData {
			own |= walk
		}
		if p.dropsFields {
			own |= dropsFields
		}
	case reflect.Slice, reflect.Array:
	default:
		if p.base == nil { // Channels, functions and so on.
			own |= walkToEncode
		}
	}
	return own
}

// jsonTraits returns the traits that matter for JSON.
func (p *plan) jsonTraits() (own traits) {
	if p.typ == timeType || p.typ == bigType {
		return 0
	}
	if p.hasCBORNames || p.hasOnlyCBORForm() {
		own |= cborForm
	}
	isByteArray := p.base == bytesType && p.typ.Kind() == reflect.Array
	hasTimeKeys := p.key != nil && p.key.typ == timeType
	isOtherNumber := p.typ == numberType || p.typ == durationType
	differsByType := isByteArray || hasTimeKeys || isOtherNumber
	differsByMethods := p.writes&(native|textual) != 0 && !p.hasOnlyCBORForm()
	differsByFields := p.hasQuoted || p.hasExtras
	if differsByType || differsByMethods || differsByFields {
		own |= jsonForm
	}
	return own
}

// hasOnlyCBORForm reports whether only the CBOR or binary methods of the type can encode its content, which
// encoding/json would lose.
func (p *plan) hasOnlyCBORForm() bool {
	isRaw := p.typ == reflect.TypeFor[CBOR]() || p.typ.PkgPath() == tagType.PkgPath()
	writesOnlyNative := p.writes&native != 0 && p.writes&textual == 0
	hidesAllData := p.isOpaque && len(p.hidden) > 0
	return isRaw || writesOnlyNative && hidesAllData
}

// inherit returns the traits of p, given those that its parts are known to have.
func (p *plan) inherit() traits {
	var parts traits
	for _, part := range []*plan{p.key, p.elem} {
		if part != nil {
			parts |= part.traits
		}
	}
	for i := range p.fields {
		parts |= p.fields[i].plan.traits
	}
	all := p.own | parts
	switch {
	case p.isLeaf || p.base != nil:
		all = p.own | parts&(holdsAny|cborForm|jsonForm|mayNotFit)
	case p.key != nil && p.key.has(dropsFields): // Two keys may become one.
		all |= walkToEncode
	}
	// If a part is refused, the encoder falls back to a marshaler, whose output package cbor cannot read.
	hasFallback := p.pairs != 0 || slices.ContainsFunc(p.fields, func(f field) bool { return f.whole != "" })
	if all&walkToEncode != 0 && hasFallback && p.typ != timeType {
		all |= walkToDecode
	}
	if p.reads&textual != 0 {
		all &^= cborForm
		if p.isLeaf { // Its methods read both formats, as those of a UUID do.
			all &^= mayNotFit
		}
	}
	return all
}
