// This program sends random values of generated types, see TestLongValues_generatedTypes.
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"reflect"
	"strings"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/internal/base/gojson"
	"github.com/tandem-actors/tandem/internal/codec/value"
	"github.com/tandem-actors/tandem/transport"
)

const valuesPerType = 8

var (
	ctx    = context.Background()
	counts = make(map[string]int)
	failed = make(map[reflect.Type]bool)
)

func main() {
	fabric := transport.NewMemory()
	must(discovery.NewRegistrar(ctx, discovery.RegistrarConfig{Name: "r", Bus: fabric.Attach(), Fresh: true}))
	near, far := must(cluster.Start(ctx, cluster.Config{Bus: fabric.Attach()})), must(cluster.Start(ctx, cluster.Config{Bus: fabric.Attach()}))
	var endpoints []cluster.Endpoint
	for _, s := range subjects {
		if s.call != nil {
			endpoints = append(endpoints, s.endpoint)
		}
	}
	portals := map[string]*cluster.Portal{
		"within a node": must(near.Spawn(ctx, "near", endpoints...)),
		"between nodes": near.Portal(must(far.Spawn(ctx, "far", endpoints...)).ID()),
	}
	for _, s := range subjects {
		for seed := range uint64(valuesPerType) {
			sent := random(s.typ, seed)
			for way, p := range portals {
				if s.call == nil {
					break
				}
				got, err := s.call(ctx, p, sent.Interface())
				if _, isBad := errors.AsType[*cluster.BadMessage](err); err != nil && !isBad {
					s.fail(way, sent, "the error is no BadMessage: %v", err)
				}
				s.judge(way, sent, reflect.ValueOf(got), err)
			}
			s.checkPayloads(sent)
			s.checkJSON(sent)
		}
	}
	fmt.Println(len(subjects), "types:", counts)
	if len(failed) > 0 || counts["message: equal"] < len(subjects)*valuesPerType/2 {
		os.Exit(1)
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func (s subject) fail(way string, sent reflect.Value, format string, args ...any) {
	if !failed[s.typ] {
		failed[s.typ] = true
		fmt.Printf("%v %x, %s: %s\n", s.typ, choices(sent.Elem(), nil), way, fmt.Sprintf(format, args...))
	}
}

// judge checks that a value has arrived equal, or was refused with good reason.
func (s subject) judge(way string, sent, got reflect.Value, err error) {
	switch {
	case err != nil && s.isSendable:
		s.fail(way, sent, "refused: %v", err)
	case err != nil:
		counts[way+": refused"]++
	case got.IsNil() || changed(sent.Elem(), got.Elem()):
		s.fail(way, sent, "arrived as %x", choices(got, nil)[1:])
	default:
		counts[way+": equal"]++
	}
}

// checkPayloads does what nodes do with a message and with an argument. The reader of a message
// must never fail.
func (s subject) checkPayloads(sent reflect.Value) {
	for way, role := range map[string]value.Role{"message": value.Message, "argument": value.Argument} {
		got := reflect.New(s.typ)
		data, err := value.EncodeAs(sent.Elem().Interface(), s.typ, role)
		if err == nil {
			if err = value.Decode(data, got.Interface(), role == value.Argument); err != nil && role == value.Message {
				s.fail(way, sent, "the reader fails: %v", err)
			}
		}
		s.judge(way, sent, got, err)
	}
}

// checkJSON compares both directions with encoding/json. They may differ only for a type with a
// struct that has no exported fields or with embedded ones, where encoding/json can lose data.
func (s subject) checkJSON(sent reflect.Value) {
	const way = "as JSON"
	want, wantErr := try(func() ([]byte, error) { return json.Marshal(sent.Interface()) })
	if wantErr == nil {
		want, wantErr = try(func() ([]byte, error) { return gojson.Correct(want, sent.Interface()) })
	}
	want = []byte(strings.NewReplacer(`\u003c`, "<", `\u003e`, ">").Replace(string(want))) // We do not write for HTML.
	got, err := try(func() ([]byte, error) { return value.DecodeJSON(must(value.EncodeJSON(sent.Interface()))) })
	switch {
	case wantErr != nil && err != nil || err != nil && (hasOpaque(s.typ) || losesField(err)):
		counts[way+": refused"]++
		return
	case !bytes.Equal(got, want) && (wantErr != nil || bytes.Contains(want, []byte("{}"))) && hasOpaque(s.typ):
		counts[way+": more than {}"]++
		return
	case !bytes.Equal(got, want):
		s.fail(way, sent, "got %s, %v, want %s, %v", got, err, want, wantErr)
		return
	}
	counts[way+": equal"]++
	theirs, ours := reflect.New(s.typ), reflect.New(s.typ)
	_, wantErr = try(func() ([]byte, error) { return nil, json.Unmarshal(want, theirs.Interface()) })
	err = value.Decode(value.JSON(want).Encode(), ours.Interface(), false)
	if wantErr == nil && (err != nil && !hasOpaque(s.typ) && !losesField(err) || err == nil && string(choices(ours, nil)) != string(choices(theirs, nil))) {
		s.fail("from JSON", sent, "%s became %x, %v, want %x", want, choices(ours, nil), err, choices(theirs, nil))
	}
}

// losesField reports whether err refuses a field that encoding/json would drop.
func losesField(err error) bool { return strings.Contains(err.Error(), gojson.AdviceForEmbedded) }

// try returns a panic of f as an error. A method that is promoted from a nil pointer panics.
func try(f func() ([]byte, error)) (data []byte, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("%v", r)
		}
	}()
	return f()
}

// hasOpaque reports whether t has a part without exported fields, other than a plain time.
func hasOpaque(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Interface:
		return t.NumMethod() > 0
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return hasOpaque(t.Elem())
	case reflect.Struct:
		for f := range t.Fields() {
			if !isHidden(f) && hasOpaque(f.Type) {
				return true
			}
		}
		return t != timeType && t != addrType && !exports(t)
	}
	return false
}
