package value

import (
	"cmp"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// A layout lists the fields of a struct. As in packages cbor and encoding/json, the fields of an
// embedded struct count as fields of the outer struct.
type layout struct {
	fields []field // Extras come first.
	byName map[string]int
	hidden [][]int // The indexes of unexported fields, other than locks.

	isOpaque     bool // The struct keeps its data, if any, outside its exported fields.
	isArray      bool // The struct has the option toarray.
	hasExtras    bool // The struct has a field that package cbor would lose, see extra.
	hasQuoted    bool // A field has the JSON option string.
	hasCBORNames bool // A cbor tag gives a field another name than encoding/json does.
	dropsFields  bool // A field is not sent.
	needsSetting bool // Package cbor cannot set an embedded field of an unexported type.
}

// A field is a part of a struct that is sent.
type field struct {
	name  string
	key   []byte // The name in CBOR.
	path  string // The name in Go.
	index []int
	typ   reflect.Type
	plan  *plan
	extra extra
	whole string // The path of the marshaled extra that contains the field, if any.

	isTagged, omitEmpty, omitZero, isQuoted bool
}

// An extra is a kind of field that package cbor would lose. Such a field is sent only if it has data, so that
// other values keep the form that package cbor writes and reads fast.
type extra uint8

const (
	noExtra   extra = iota
	shadowed        // Another field has its name.
	embedded        // An embedded value without exported fields, such as a time.Time.
	marshaled       // An embedded struct with marshalers, which may keep more than its fields do.
	blank           // An embedded pointer that is not nil, although none of its fields is sent.
)

// selfName is the name of the extra that has the output of the struct's own marshaler.
const selfName = "_"

// layoutOf returns the layout of the struct type t.
func layoutOf(t reflect.Type) layout {
	var l layout
	if f, ok := t.FieldByName("_"); ok {
		l.isArray = slices.Contains(strings.Split(f.Tag.Get("cbor"), ",")[1:], "toarray")
	}
	if baseOf(t) != nil { // A time or a big integer.
		return layout{isOpaque: true, hidden: [][]int{nil}}
	}
	l.hasCBORNames = l.isArray
	l.add(t, nil, "", nil)
	named := slices.Clone(l.fields)
	l.isOpaque = true
	for i := range l.fields {
		f := &l.fields[i]
		if f.extra == noExtra && slices.ContainsFunc(named, f.losesTo) {
			f.extra = shadowed
		}
		// Protocol buffers keep their bookkeeping in fields called XXX_.
		showsData := f.extra <= shadowed && !isLock(f.typ) && !strings.HasPrefix(f.path, "XXX_")
		l.isOpaque = l.isOpaque && !showsData
	}
	named = slices.Clone(l.fields)
	// An embedded pointer needs no blank extra if one of its fields is always sent.
	l.fields = slices.DeleteFunc(l.fields, func(f field) bool {
		return f.extra == blank && slices.ContainsFunc(named, func(g field) bool {
			isAlwaysSent := !g.omitEmpty && !g.omitZero
			return isAlwaysSent && g.isIn(&f) && len(g.index) == len(f.index)+1
		})
	})
	l.byName = make(map[string]int, len(l.fields))
	slices.SortStableFunc(l.fields, func(a, b field) int { return cmp.Compare(b.extra, a.extra) })
	// Regular fields keep their names. An extra is named by its path, with dots in front until it is unique.
	for i := range slices.Backward(l.fields) {
		f := &l.fields[i]
		if f.extra != noExtra {
			l.hasExtras = l.hasExtras || f.extra != marshaled
			for f.name = f.path; slices.ContainsFunc(l.fields[i+1:], func(g field) bool { return g.name == f.name }); {
				f.name = "." + f.name
			}
			f.key = textKey(f.name)
		}
		l.byName[f.name] = i
	}
	return l
}

// add adds the fields of the struct t. t is embedded at index and path, and outer has the structs that contain it.
func (l *layout) add(t reflect.Type, index []int, path string, outer []reflect.Type) {
	outer = append(slices.Clip(outer), t)
	for sf := range t.Fields() {
		f := field{path: path + sf.Name, index: append(slices.Clip(index), sf.Index...), typ: sf.Type}
		inner := indirect(sf.Type)
		isStruct := sf.Anonymous && inner.Kind() == reflect.Struct
		name, isSent := l.parseTag(sf, &f)
		switch {
		case isBookkeeping(t, sf):
			continue
		case !isSent:
			l.dropsFields = true
			continue
		case !sf.IsExported() && !isStruct:
			if !sf.Anonymous || methodsOf(inner).pairs == 0 { // Only the marshalers of an embedded type can reach its data.
				l.hidden, l.dropsFields = append(l.hidden, f.index), true
				continue
			}
			f.extra = embedded
		case isStruct && name == "":
			l.embed(sf, f, outer)
			continue
		}
		l.needsSetting = l.needsSetting || !sf.IsExported()
		l.fields = append(l.fields, f)
	}
}

// embed adds the embedded struct sf, which f describes: field by field if that loses nothing, and otherwise as an
// extra.
func (l *layout) embed(sf reflect.StructField, f field, outer []reflect.Type) {
	t := indirect(sf.Type)
	var inner layout
	if !slices.Contains(outer, t) && baseOf(t) == nil {
		inner.add(t, f.index, f.path+".", outer)
		hasNames := slices.ContainsFunc(inner.fields, func(g field) bool { return g.extra == noExtra })
		switch hasPairs := methodsOf(t).pairs != 0; {
		case hasPairs && hasNames:
			whole := f
			whole.extra, l.hasExtras = marshaled, l.hasExtras || len(inner.hidden) > 0
			l.fields, inner.hidden = append(l.fields, whole), nil
			for i := range inner.fields {
				inner.fields[i].whole = f.path
			}
			fallthrough
		case len(inner.hidden) == 0, !hasPairs && (hasNames || !sf.IsExported()):
			l.merge(inner, sf, f)
			return
		}
	}
	f.extra = embedded
	l.fields = append(l.fields, f)
}

// merge adds inner, the layout of the embedded struct sf, which f describes.
func (l *layout) merge(inner layout, sf reflect.StructField, f field) {
	isPointer := sf.Type.Kind() == reflect.Pointer
	isUnexportedPointer := isPointer && !sf.IsExported()
	switch {
	case isUnexportedPointer && len(inner.fields) == 0 && len(inner.hidden) > 0: // It counts as an unexported field.
		inner.hidden = [][]int{f.index}
	case isPointer:
		f.extra = blank
		l.fields = append(l.fields, f)
	}
	l.fields, l.hidden = append(l.fields, inner.fields...), append(l.hidden, inner.hidden...)
	l.hasQuoted, l.hasCBORNames = l.hasQuoted || inner.hasQuoted, l.hasCBORNames || inner.hasCBORNames
	l.dropsFields, l.hasExtras = l.dropsFields || inner.dropsFields, l.hasExtras || inner.hasExtras
	l.needsSetting = l.needsSetting || inner.needsSetting || isUnexportedPointer
}

// parseTag sets the name and the options of f. It returns the name in the tag of sf.
func (l *layout) parseTag(sf reflect.StructField, f *field) (name string, isSent bool) {
	tag := cmp.Or(sf.Tag.Get("cbor"), sf.Tag.Get("json"))
	options, jsonOptions := strings.Split(tag, ","), strings.Split(sf.Tag.Get("json"), ",")
	name, options = options[0], options[1:]
	f.name, f.isTagged = cmp.Or(name, sf.Name), tag != ""
	f.key = textKey(f.name)
	f.omitEmpty, f.omitZero = slices.Contains(options, "omitempty"), slices.Contains(options, "omitzero")
	if f.omitEmpty && sf.Type == bytesType && sf.Tag.Get("protobuf") != "" { // Empty bytes differ from absent ones.
		f.omitEmpty, f.omitZero = false, true
	}
	f.isQuoted = slices.Contains(jsonOptions[1:], "string") && basicTypes[indirect(sf.Type).Kind()] != nil
	l.hasQuoted = l.hasQuoted || f.isQuoted
	differsFromJSON := name != "" && name != cmp.Or(jsonOptions[0], sf.Name)
	if differsFromJSON && (sf.IsExported() || sf.Anonymous) {
		l.hasCBORNames = true
	}
	if n, err := strconv.ParseInt(f.name, 10, 64); err == nil && slices.Contains(options, "keyasint") {
		f.name, f.key = strconv.FormatInt(n, 10), appendInt(nil, n)
	}
	return name, tag != "-"
}

func textKey(name string) []byte {
	return append(appendHead(nil, majorText, uint64(len(name))), name...)
}

// losesTo reports whether g shadows f. As in encoding/json, the less deeply embedded field wins, and then the
// tagged one.
func (f *field) losesTo(g field) bool {
	if g.extra != noExtra || string(g.key) != string(f.key) || slices.Equal(g.index, f.index) {
		return false
	}
	if len(g.index) != len(f.index) {
		return len(g.index) < len(f.index)
	}
	return g.isTagged || !f.isTagged
}

// isIn reports whether f is a field with a name of its own inside the embedded struct outer.
func (f *field) isIn(outer *field) bool {
	return f.extra == noExtra && strings.HasPrefix(f.path, outer.path+".")
}

// indirect returns the type to which t points, or t.
func indirect(t reflect.Type) reflect.Type {
	if t.Kind() == reflect.Pointer {
		return t.Elem()
	}
	return t
}

// isLock reports whether t coordinates goroutines and holds no data.
func isLock(t reflect.Type) bool {
	t = indirect(t)
	return t.PkgPath() == "sync" && t.Kind() == reflect.Struct && t.Name() != "Map"
}

// isBookkeeping reports whether f, a field of owner, never holds data of the value. Such a field is
// not even read, because other goroutines may write to it.
func isBookkeeping(owner reflect.Type, f reflect.StructField) bool {
	if f.IsExported() && !f.Anonymous {
		return false
	}
	isProtobuf := f.Name == "sizeCache" || f.Name == "state" && f.Type.Name() == "MessageState"
	isPartOfLock := isLock(f.Type) || isLock(owner)
	return f.Name == "_" || isPartOfLock || isProtobuf
}

// lookUp returns the field of the struct v at index. ok is false if a pointer on the way is nil.
func lookUp(v reflect.Value, index []int) (f reflect.Value, ok bool) {
	for _, i := range index {
		if v = reflect.Indirect(v); !v.IsValid() {
			return v, false
		}
		v = v.Field(i)
	}
	return v, true
}

// read returns the field of v at index such that its methods may be called. ok is false if a pointer on the way is nil.
func read(v reflect.Value, index []int) (f reflect.Value, ok bool) {
	if f, ok = lookUp(v, index); ok && !f.CanInterface() {
		f, _ = lookUp(addressable(v), index)
		f = exposed(f)
	}
	return f, ok
}

// settableField returns the field of the struct v at index, so that it can be set. It allocates the embedded
// pointers on the way.
func settableField(v reflect.Value, index []int) reflect.Value {
	for _, i := range index {
		if v.Kind() == reflect.Pointer && v.IsNil() {
			v.Set(reflect.New(v.Type().Elem()))
		}
		v = exposed(reflect.Indirect(v).Field(i))
	}
	return v
}

// exposed returns the addressable f with full access. Package reflect treats an embedded field as
// unexported if its type is, although the outer struct exports its fields and methods.
func exposed(f reflect.Value) reflect.Value {
	if f.CanInterface() {
		return f
	}
	return reflect.NewAt(f.Type(), f.Addr().UnsafePointer()).Elem()
}

// addressable returns v, or a copy of v if it has no address.
func addressable(v reflect.Value) reflect.Value {
	if v.CanAddr() {
		return v
	}
	c := reflect.New(v.Type()).Elem()
	c.Set(v)
	return c
}

// hidesData reports whether an unexported field of the struct v is not zero.
func (l *layout) hidesData(v reflect.Value) bool {
	return slices.ContainsFunc(l.hidden, func(index []int) bool {
		f, ok := lookUp(v, index)
		return ok && !f.IsZero()
	})
}

// omits reports whether the tag of f leaves out its value v.
func (f *field) omits(v reflect.Value) bool {
	if f.omitZero && isZero(v) {
		return true
	}
	if !f.omitEmpty || f.plan.isLeaf && v.Kind() != reflect.Pointer {
		return false
	}
	switch v.Kind() {
	case reflect.Slice, reflect.Map, reflect.Array:
		return v.Len() == 0
	case reflect.Struct:
		return false
	case reflect.Float32, reflect.Float64:
		return math.Float64bits(v.Float()) == 0 // For protobuf, -0 is not 0.
	}
	return v.IsZero()
}

type zeroer interface{ IsZero() bool }

// embedsZeroer reports whether the IsZero method of t may be promoted from an embedded field. Such a method
// ignores the other fields.
func embedsZeroer(t reflect.Type) bool {
	for i := 0; t.Kind() == reflect.Struct && t != timeType && i < t.NumField(); i++ {
		if f := t.Field(i); f.Anonymous && receiver(f.Type).Implements(reflect.TypeFor[zeroer]()) {
			return true
		}
	}
	return false
}

// isZero reports whether the option omitzero leaves out v.
func isZero(v reflect.Value) bool {
	if v.Kind() == reflect.Interface && v.Type().Implements(reflect.TypeFor[zeroer]()) && !v.IsNil() {
		v = v.Elem()
	}
	switch {
	case v.Kind() == reflect.Pointer && v.IsNil(), v.Kind() == reflect.Interface, embedsZeroer(indirect(v.Type())):
		return v.IsZero() // A method IsZero is missing, could panic, or would ignore the other fields.
	case v.Type().Implements(reflect.TypeFor[zeroer]()):
		return v.Interface().(zeroer).IsZero()
	case reflect.PointerTo(v.Type()).Implements(reflect.TypeFor[zeroer]()):
		return addressable(v).Addr().Interface().(zeroer).IsZero()
	}
	return v.IsZero()
}
