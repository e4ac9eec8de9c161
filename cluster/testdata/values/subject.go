package main

import (
	"context"
	"reflect"

	"github.com/tandem-actors/tandem/cluster"
)

// A subject is a generated type. Some have an endpoint that returns its argument.
type subject struct {
	typ        reflect.Type
	isSendable bool // No value may be refused.
	endpoint   cluster.Endpoint
	call       func(ctx context.Context, p *cluster.Portal, v any) (any, error)
}

var (
	subjects []subject
	hasPair  = make(map[reflect.Type]bool) // Whether a type declares both methods of a format.
)

func add(t reflect.Type, isSendable, declaresPair bool) {
	hasPair[t] = declaresPair
	subjects = append(subjects, subject{typ: t, isSendable: isSendable})
}

// serve gives the last subject, whose type is T, an endpoint.
func serve[T any]() {
	s := &subjects[len(subjects)-1]
	f := cluster.Func[*T, *T](s.typ.Name())
	s.endpoint = f.Serve(func(_ context.Context, v *T) (*T, error) { return v, nil })
	s.call = func(ctx context.Context, p *cluster.Portal, v any) (any, error) { return f.Call(ctx, p, v.(*T)) }
}

// changed reports whether got differs from sent in more than caches. A cache is an unexported field
// of a struct that also has exported fields, and declares no marshalers.
func changed(sent, got reflect.Value) bool {
	caches := make(map[reflect.Type]bool)
	findCaches(sent.Type(), false, caches)
	isCache := func(owner reflect.Type, f reflect.StructField) bool { return caches[owner] && isPrivate(f) }
	return string(choices(sent, isCache)) != string(choices(got, isCache))
}

// findCaches adds the structs in t that may have caches. inCache says that t is embedded as an
// unexported field of such a struct.
func findCaches(t reflect.Type, inCache bool, caches map[reflect.Type]bool) {
	switch {
	case samples(t) != nil, t == mutexType:
	case t.Kind() == reflect.Struct:
		mayHave := !hasPair[t] && (inCache || exports(t))
		caches[t] = caches[t] || mayHave
		for f := range t.Fields() {
			findCaches(f.Type, f.Anonymous && !f.IsExported() && (inCache || exports(t)), caches)
		}
	default:
		findCaches(t.Elem(), inCache, caches)
	}
}

// isPrivate reports whether f is unexported, and offers neither exported fields nor marshalers.
func isPrivate(f reflect.StructField) bool {
	if t := embeddedStruct(f); t != nil {
		for inner := range t.Fields() {
			if hasPair[t] || !isPrivate(inner) {
				return false
			}
		}
	}
	return !f.IsExported()
}

func isHidden(f reflect.StructField) bool { return !f.IsExported() && embeddedStruct(f) == nil }

func embeddedStruct(f reflect.StructField) reflect.Type {
	t := f.Type
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if !f.Anonymous || t.Kind() != reflect.Struct {
		return nil
	}
	return t
}

// exports reports whether the struct t has an exported field, perhaps from an embedded struct.
func exports(t reflect.Type) bool {
	for f := range t.Fields() {
		if inner := embeddedStruct(f); inner == nil && f.IsExported() || inner != nil && exports(inner) {
			return true
		}
	}
	return false
}
