package main

import (
	"encoding/hex"
	"errors"
	"fmt"
	"math/big"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"strings"
	"sync"
	"time"
)

// A value is a list of small numbers, which are the choices that build makes. So the marshalers of
// generated types can write any value, unexported fields included, and two values can be compared.

var (
	timeType  = reflect.TypeFor[time.Time]()
	bigType   = reflect.TypeFor[big.Int]()
	ratType   = reflect.TypeFor[big.Rat]()
	addrType  = reflect.TypeFor[netip.Addr]()
	mutexType = reflect.TypeFor[sync.Mutex]()
	errSample = errors.New("a sample")
)

// samples returns the values of a type without parts, the zero value first.
func samples(t reflect.Type) []any {
	switch {
	case t == reflect.TypeFor[error]():
		return []any{nil, errSample}
	case t.Kind() == reflect.Interface:
		return []any{nil, "text", 0.5, []any{true}}
	case t.ConvertibleTo(timeType):
		return []any{time.Time{}, time.Unix(1e9, 7).UTC(), time.Unix(2e9, 0).UTC()}
	case t.ConvertibleTo(bigType):
		return []any{big.Int{}, *big.NewInt(-42), *new(big.Int).Lsh(big.NewInt(1), 70)}
	case t == ratType:
		return []any{big.Rat{}, *big.NewRat(1, 3)}
	case t == addrType:
		return []any{netip.Addr{}, netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("2001:db8::1")}
	}
	return map[reflect.Kind][]any{
		reflect.Bool: {false, true}, reflect.Int: {0, -1, 1999}, reflect.Uint8: {uint8(0), uint8(200)},
		reflect.Float64: {0.0, 0.1}, reflect.String: {"", "größe", "x"},
	}[t.Kind()]
}

// field returns field i of the addressable struct v, exported or not.
func field(v reflect.Value, i int) reflect.Value {
	return reflect.NewAt(v.Field(i).Type(), v.Field(i).Addr().UnsafePointer()).Elem()
}

// build sets v. choose returns a number below n.
func build(v reflect.Value, choose func(n int) int) {
	t := v.Type()
	if all := samples(t); all != nil {
		if x := all[choose(len(all))]; x != nil {
			v.Set(reflect.ValueOf(x).Convert(t))
		}
		return
	}
	switch t.Kind() {
	case reflect.Struct:
		for i := 0; i < t.NumField() && t != mutexType; i++ {
			build(field(v, i), choose)
		}
	case reflect.Array:
		for i := range t.Len() {
			build(v.Index(i), choose)
		}
	case reflect.Pointer:
		if choose(3) > 0 {
			v.Set(reflect.New(t.Elem()))
			build(v.Elem(), choose)
		}
	case reflect.Slice:
		if n := choose(4) - 1; n >= 0 {
			v.Set(reflect.MakeSlice(t, n, n))
			for i := range n {
				build(v.Index(i), choose)
			}
		}
	case reflect.Map:
		if n := choose(3) - 1; n >= 0 {
			v.Set(reflect.MakeMap(t))
			for range n {
				key, elem := reflect.New(t.Key()).Elem(), reflect.New(t.Elem()).Elem()
				build(key, choose)
				build(elem, choose)
				v.SetMapIndex(key, elem)
			}
		}
	}
}

// choices returns the choices from which build makes v. It leaves out the fields that skips names.
func choices(v reflect.Value, skips func(owner reflect.Type, f reflect.StructField) bool) (list []byte) {
	t := v.Type()
	if all := samples(t); all != nil {
		for i, x := range all {
			if x == nil && v.IsNil() || x != nil && show(v.Convert(comparedAs(v, x))) == show(reflect.ValueOf(x)) {
				return []byte{byte(i)}
			}
		}
		return []byte{0xff}
	}
	switch t.Kind() {
	case reflect.Struct:
		for i := 0; i < t.NumField() && t != mutexType; i++ {
			if skips == nil || !skips(t, t.Field(i)) {
				list = append(list, choices(field(v, i), skips)...)
			}
		}
	case reflect.Pointer:
		if v.IsNil() {
			return []byte{0}
		}
		return append([]byte{1}, choices(v.Elem(), skips)...)
	case reflect.Slice, reflect.Map, reflect.Array:
		if t.Kind() != reflect.Array {
			if v.IsNil() {
				return []byte{0}
			}
			list = []byte{byte(v.Len() + 1)}
		}
		for key, elem := range v.Seq2() {
			if t.Kind() == reflect.Map {
				list = append(list, choices(key, skips)...)
			}
			list = append(list, choices(clone(elem), skips)...)
		}
	}
	return list
}

// comparedAs returns the type as which v is compared with the sample x.
func comparedAs(v reflect.Value, x any) reflect.Type {
	if v.Kind() == reflect.Interface {
		return v.Type()
	}
	return reflect.TypeOf(x)
}

func clone(v reflect.Value) reflect.Value {
	c := reflect.New(v.Type()).Elem()
	c.Set(v)
	return c
}

func show(v reflect.Value) string {
	if s, ok := clone(v).Addr().Interface().(fmt.Stringer); ok {
		return s.String()
	}
	return fmt.Sprintf("%#v", v.Interface())
}

// random returns a pointer to the value of type t for that seed.
func random(t reflect.Type, seed uint64) reflect.Value {
	r, v := rand.New(rand.NewPCG(seed, 0)), reflect.New(t)
	build(v.Elem(), r.IntN)
	return v
}

// marshal is the body of all marshaling methods. No type or format reads the output of another.
func marshal(format string, v any) ([]byte, error) {
	text := fmt.Sprintf("%s %T %x", format, v, choices(reflect.ValueOf(v).Elem(), nil))
	switch format {
	case "CBOR":
		return append([]byte{0x79, byte(len(text) >> 8), byte(len(text))}, text...), nil
	case "JSON":
		return fmt.Appendf(nil, "[%q]", text), nil
	}
	return []byte(text), nil
}

func unmarshal(format string, data []byte, v any) error {
	_, digits, ok := strings.Cut(strings.TrimSuffix(string(data), `"]`), fmt.Sprintf("%s %T ", format, v))
	list, err := hex.DecodeString(digits)
	if !ok || err != nil {
		return fmt.Errorf("%.40q is not from Marshal%s of %T", data, format, v)
	}
	reflect.ValueOf(v).Elem().SetZero()
	build(reflect.ValueOf(v).Elem(), func(int) (n int) {
		n, list = int(list[0]), list[1:]
		return n
	})
	return nil
}
