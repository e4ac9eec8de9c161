package defaultmux

import (
	"fmt"
	"net/http"
	"path"
	"reflect"
	"runtime"
	"strings"
	"sync"
	"unsafe"
)

// A route is a pattern of a mux, with its handler.
type route struct {
	pattern string
	handler http.Handler
	place   *string // The mux's note of the file and line that registered it. It is nil with GODEBUG=httpmuxgo121=1.
}

// isOf reports whether the package pkg has registered r for a function of its own.
func (r route) isOf(pkg string) bool {
	handler, isFunc := r.handler.(http.HandlerFunc)
	if !isFunc {
		return false
	}
	f := runtime.FuncForPC(reflect.ValueOf(handler).Pointer())
	if f == nil || !strings.HasPrefix(f.Name(), pkg+".") {
		return false
	}
	file, _ := f.FileLine(f.Entry())
	return r.place == nil || path.Dir(*r.place) == path.Dir(file)
}

// remove takes the routes of pkg off mux, and returns them. A mux can neither list nor remove routes, so this reads its
// private fields, registers the other routes on a new mux, and moves the state of that into mux. Replacing the whole
// mux would miss those who hold a pointer to it. The error says that the fields are not those that we know.
func remove(mux *http.ServeMux, pkg string) (removed []route, err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%v", cause)
		}
	}()
	state := stateOf(mux)
	lock := open(state.FieldByName("mu")).Addr().Interface().(*sync.RWMutex)
	lock.Lock() // An earlier init function may have started a server.
	defer lock.Unlock()

	rest := http.NewServeMux()
	routes := routesIn(state)
	for _, r := range routes {
		if r.isOf(pkg) {
			removed = append(removed, r)
		} else {
			rest.Handle(r.pattern, r.handler)
		}
	}
	if len(removed) == 0 {
		return nil, checkReadable()
	}
	fresh := reflect.ValueOf(rest).Elem()
	if fresh.Type() != state.Type() {
		fresh = fresh.FieldByName(oldMux)
	}
	for pattern, r := range routesIn(fresh) {
		if r.place != nil {
			*r.place = *routes[pattern].place // For isOf, and for the text of a later conflict.
		}
	}
	for field, value := range state.Fields() {
		if field.Name != "mu" && field.Name != oldMux {
			open(value).Set(open(fresh.FieldByIndex(field.Index)))
		}
	}
	return removed, nil
}

// checkReadable returns an error if routesIn would overlook a route.
func checkReadable() error {
	mux := http.NewServeMux()
	mux.Handle("/a/b", mux)
	if n := len(routesIn(stateOf(mux))); n != 1 {
		return fmt.Errorf("found %d routes in a mux that has one", n)
	}
	return nil
}

// oldMux is the field that has the routes with GODEBUG=httpmuxgo121=1.
const oldMux = "mux121"

// stateOf returns the struct that has the routes of mux, and their lock.
func stateOf(mux *http.ServeMux) reflect.Value {
	state := reflect.ValueOf(mux).Elem()
	if old := state.FieldByName(oldMux); old.IsValid() && !old.FieldByName("m").IsNil() {
		return old
	}
	return state
}

// routesIn returns the routes in the state of a mux, by their patterns. It searches all fields, so it does not depend on
// the shape of the tree.
func routesIn(state reflect.Value) map[string]route {
	routes, seen := make(map[string]route), make(map[unsafe.Pointer]bool)
	var visit func(reflect.Value)
	visit = func(v reflect.Value) {
		switch v.Kind() {
		case reflect.Pointer:
			if p := v.UnsafePointer(); p != nil && !seen[p] {
				seen[p] = true
				visit(v.Elem())
			}
		case reflect.Slice, reflect.Map:
			for _, item := range v.Seq2() {
				copied := reflect.New(item.Type()).Elem() // An item of a map has no address.
				copied.Set(item)
				visit(copied)
			}
		case reflect.Struct:
			for _, field := range v.Fields() {
				if handler, ok := reflect.TypeAssert[*http.Handler](open(field).Addr()); ok && *handler != nil {
					r := newRoute(v.FieldByName("pattern"), *handler)
					routes[r.pattern] = r
				}
				visit(open(field))
			}
		}
	}
	visit(state)
	return routes
}

// newRoute returns the route whose pattern a mux keeps in that field.
func newRoute(pattern reflect.Value, handler http.Handler) route {
	if pattern.Kind() == reflect.String {
		return route{pattern: pattern.String(), handler: handler}
	}
	text := func(name string) *string { return open(pattern.Elem().FieldByName(name)).Addr().Interface().(*string) }
	return route{*text("str"), handler, text("loc")}
}

// open returns a private field as a value that can be read and set.
func open(field reflect.Value) reflect.Value {
	return reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Elem()
}
