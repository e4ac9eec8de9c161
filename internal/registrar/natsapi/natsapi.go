// Package natsapi is the registrar's API over NATS: a micro service, which the tools of NATS can
// list, inspect and measure.
//
// Every registrar is an instance of the service tandem-registrar; one of them
// answers each request on
//
//	tandem.<realm>.api.find   {"name": "..."}: the newest live actor with that name
//	tandem.<realm>.api.list   {"name": "...", "node": "...", "all": false}: actors; all fields are optional
//
// with actors as in the HTTP API. Errors are in the headers Nats-Service-Error-Code and
// Nats-Service-Error, as with every micro service.
package natsapi

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/lazy"
	"github.com/tandem-actors/tandem/internal/base/namespace"
	"github.com/tandem-actors/tandem/transport"
)

// Name is the name of the service.
const Name = "tandem-registrar"

// A Registrar provides the actors that the service returns. [*discovery.Registrar] implements it.
type Registrar interface {
	List(query discovery.Query) []discovery.Record
	Status() discovery.Status
}

// A Bus can host a micro service. [*transport.NATS] implements it.
type Bus interface {
	Serve(cfg transport.ServiceConfig) (stop func(), err error)
}

// Serve answers requests on bus with what r knows, until stop is called. version is that of the
// program.
func Serve(bus Bus, r Registrar, version string) (stop func(), err error) {
	status := r.Status()
	return bus.Serve(transport.ServiceConfig{
		Name:        Name,
		Version:     semantic(version),
		Description: "Finds the actors of a Tandem cluster",
		Metadata: map[string]string{
			"registrar": status.Name, "id": status.ID.String(), "realm": status.Realm, "version": version,
		},
		Prefix: namespace.Of(status.Realm) + "api",
		Endpoints: map[string]func([]byte) ([]byte, error){
			"find": func(data []byte) ([]byte, error) { return find(r, data) },
			"list": func(data []byte) ([]byte, error) { return list(r, data) },
		},
	})
}

var version = lazy.Regexp(`^\d+\.\d+\.\d+$`)

// semantic returns v as the semantic version that NATS services require, or 0.0.0 for a build without a version.
func semantic(v string) string {
	if v, _, _ = strings.Cut(strings.TrimPrefix(v, "v"), "-"); version().MatchString(v) {
		return v
	}
	return "0.0.0"
}

// A Query selects actors.
type Query struct {
	Name string `json:"name"`
	Node string `json:"node"`
	All  bool   `json:"all"`
}

// Actors is the answer of list.
type Actors struct {
	Actors []discovery.Record `json:"actors"`
}

// list answers the JSON query in data with the matching actors. All includes those that are not up.
func list(r Registrar, data []byte) ([]byte, error) {
	var q Query
	if err := decode(data, &q); err != nil {
		return nil, err
	}
	return json.Marshal(Actors{r.List(discovery.Query{Name: q.Name, Node: q.Node, All: q.All})})
}

// find returns the newest live actor with a name, as all lookups do.
func find(r Registrar, data []byte) ([]byte, error) {
	var q struct {
		Name string `json:"name"`
	}
	if err := decode(data, &q); err != nil {
		return nil, err
	}
	if err := identity.CheckName(q.Name); err != nil {
		return nil, fmt.Errorf("%w: %w", fault.ErrMisuse, err)
	}
	records := r.List(discovery.Query{Name: q.Name})
	if len(records) == 0 {
		return nil, fmt.Errorf("find %q: %w", q.Name, fault.ErrNotFound)
	}
	// CompareAge sorts the newest first.
	newest := slices.MinFunc(records, func(a, b discovery.Record) int { return discovery.CompareAge(a.Entry, b.Entry) })
	return json.Marshal(newest)
}

// decode reads one JSON object. An empty request is an object without fields. Unknown fields are
// an error.
func decode(data []byte, into any) error {
	d := json.NewDecoder(bytes.NewReader(data))
	d.DisallowUnknownFields()
	if err := d.Decode(into); err != nil && !errors.Is(err, io.EOF) {
		return fmt.Errorf("%w: the request is not the JSON object that this endpoint takes: %w", fault.ErrMisuse, err)
	}
	return nil
}
