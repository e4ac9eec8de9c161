package value

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// A partError says which part of a value cannot be encoded or decoded, and why.
type partError struct {
	why    string // Continues a sentence that begins with the name of the part.
	steps  []step // From the part up to the whole value.
	ofType bool   // No value of the type can be sent, so indexes and keys do not matter.
	isDeep bool   // The value has too many levels, which is also true if it contains itself.
}

// A step leads from a container to one of its parts.
type step struct {
	name string // ".Field", "[3]", or "" for a pointer.
	from referent
}

// A referent identifies the target of a pointer, map or slice. A referent that occurs twice in a path is a cycle.
type referent struct {
	typ     reflect.Type
	address uintptr
	length  int
}

func refuse(format string, args ...any) error { return &partError{why: fmt.Sprintf(format, args...)} }

func tooDeep() error { return &partError{isDeep: true} }

func isTooDeep(err error) bool {
	r, ok := errors.AsType[*partError](err)
	return ok && r.isDeep
}

// within adds a step to the path of err, which is about the named part of v. It returns nil if err is nil.
func within(err error, v reflect.Value, name string) error {
	if err == nil {
		return nil
	}
	r, ok := err.(*partError) //nolint:errorlint // A wrapped partError is about a value inside a marshaler.
	if !ok {
		r = &partError{why: "fails: " + err.Error()}
	}
	s := step{name: name}
	switch v.Kind() {
	case reflect.Slice:
		s.from = referent{v.Type(), v.Pointer(), v.Len()}
	case reflect.Pointer, reflect.Map:
		s.from = referent{v.Type(), v.Pointer(), 0}
	}
	r.steps = append(r.steps, s)
	return r
}

// withinEntry adds a step to the path of err for the element or entry of v with that index or key.
func withinEntry(err error, v reflect.Value, key any) error {
	if k, ok := key.(reflect.Value); ok {
		if k.Kind() == reflect.Interface {
			k = k.Elem()
		}
		key = k
		if basicTypes[k.Kind()] == nil { // It may contain itself.
			key = "key"
		}
	}
	return within(err, v, fmt.Sprintf("[%.60s]", fmt.Sprint(key)))
}

func (r *partError) Error() string {
	var path strings.Builder
	seen := make(map[referent]bool)
	for _, s := range slices.Backward(r.steps) {
		if r.isDeep && s.from.typ != nil && seen[s.from] {
			return fmt.Sprintf("the value contains itself: %s leads back to it", strings.TrimPrefix(path.String(), "."))
		}
		seen[s.from] = true
		if r.ofType && strings.HasPrefix(s.name, "[") {
			s.name = "[]"
		}
		path.WriteString(s.name)
	}
	if r.isDeep {
		return fmt.Sprintf("the value is nested deeper than %d levels", MaxDepth)
	}
	return cmp.Or(strings.TrimPrefix(path.String(), "."), "the value") + " " + r.why
}
