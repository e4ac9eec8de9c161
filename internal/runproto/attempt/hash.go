package attempt

import (
	"encoding"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"io"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"
)

// CodeHash combines the results of [TypeHash] for the arguments of all endpoints of an actor, by their names. Actors with
// the same result take the same runs. It is empty if that is unknown.
func CodeHash(arguments map[string]uint64) string {
	if len(arguments) == 0 || slices.Contains(slices.Collect(maps.Values(arguments)), 0) {
		return ""
	}
	h := fnv.New64a()
	fmt.Fprint(h, arguments) // It sorts the keys.
	return fmt.Sprintf("%x", h.Sum(nil))
}

// typeHashes caches [TypeHash]. The types of the program bound its size.
var typeHashes sync.Map

// TypeHash identifies the values that can be decoded into t. It returns 0 if t is nil, or if a method decides that.
func TypeHash(t reflect.Type) uint64 {
	cached, _ := typeHashes.Load(t)
	sum, ok := cached.(uint64)
	if ok || t == nil {
		return sum
	}
	h := fnv.New64a()
	if writeType(h, t, make(map[reflect.Type]bool)) {
		sum = h.Sum64()
	}
	typeHashes.Store(t, sum)
	return sum
}

// writeType describes t to w. It reports false if the description cannot show what t accepts.
func writeType(w io.Writer, t reflect.Type, seen map[reflect.Type]bool) bool {
	fmt.Fprintln(w, t.String(), t.Kind())
	if seen[t] || t == reflect.TypeFor[time.Time]() {
		return true
	}
	seen[t] = true
	switch reflect.New(t).Interface().(type) {
	case json.Unmarshaler, encoding.TextUnmarshaler, encoding.BinaryUnmarshaler,
		interface{ UnmarshalCBOR([]byte) error }, interface{ GobDecode([]byte) error }, interface{ Unmarshal([]byte) error }:
		return false
	}
	switch t.Kind() {
	case reflect.Interface:
		return t.NumMethod() == 0
	case reflect.Pointer, reflect.Slice:
		return writeType(w, t.Elem(), seen)
	case reflect.Array:
		fmt.Fprintln(w, t.Len())
		return writeType(w, t.Elem(), seen)
	case reflect.Map:
		return writeType(w, t.Key(), seen) && writeType(w, t.Elem(), seen)
	case reflect.Struct:
		for f := range t.Fields() {
			fmt.Fprintln(w, f.Index, f.Name, f.Tag, f.Anonymous)
			if (f.IsExported() || f.Anonymous) && !writeType(w, f.Type, seen) {
				return false
			}
		}
		return true
	default:
		return true
	}
}
