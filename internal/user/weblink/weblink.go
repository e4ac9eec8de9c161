// Package weblink makes links to the pages of the dashboard.
//
// Each registrar knows the [Address] of its dashboard, and tells it to nodes that ask. Whoever is not sure of an
// address makes no link.
package weblink

import (
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"strconv"
	"strings"

	"github.com/tandem-actors/tandem/identity"
)

// A Base is the URL of a dashboard, without a slash at its end. The empty Base has only empty links, and so has a zero
// id.
type Base string

// maxLength limits a Base, which travels in headers.
const maxLength = 1000

// Parse returns the Base for the URL text. The error does not quote text, which may have a password.
func Parse(text string) (Base, error) {
	u, err := url.Parse(text)
	isHTTP := err == nil && (u.Scheme == "http" || u.Scheme == "https")
	if !isHTTP || u.Hostname() == "" {
		return "", errors.New("not a URL that begins with http:// or https://")
	}
	base := strings.TrimRight(u.String(), "/")
	ip, _ := netip.ParseAddr(u.Hostname())           // A name is no unspecified address.
	port, err := strconv.ParseUint(u.Port(), 10, 16) // The error counts only if there is a port.
	switch {
	case u.User != nil:
		return "", errors.New("every link would show its user and password")
	case strings.ContainsAny(text, "?#"):
		return "", errors.New("it may have a path, but no query and no fragment")
	case ip.Unmap().IsUnspecified():
		return "", fmt.Errorf("%v is not the address of a machine", ip)
	case u.Port() != "" && (err != nil || port == 0):
		return "", errors.New("its port is not from 1 to 65535")
	case len(base) > maxLength:
		return "", fmt.Errorf("it has more than %d bytes", maxLength)
	}
	return Base(base), nil
}

// Run returns the link to a run.
func (b Base) Run(id identity.UUID) string { return b.page("/runs/", id) }

// Batch returns the link to a batch of runs.
func (b Base) Batch(id identity.UUID) string { return b.page("/batches/", id) }

// Explain returns the link to the explanation of other work.
func (b Base) Explain(id identity.UUID) string { return b.page("/explain/", id) }

// Of returns the link for what has that kind and id in an explanation.
func (b Base) Of(kind, id string) string {
	var uuid identity.UUID
	switch isUUID := uuid.UnmarshalText([]byte(id)) == nil; {
	case b == "" || id == "":
		return ""
	case isUUID && kind == "run":
		return b.Run(uuid)
	case isUUID && kind == "batch":
		return b.Batch(uuid)
	}
	return string(b) + "/explain/" + url.PathEscape(id) // The id of a trace is no UUID.
}

func (b Base) page(path string, id identity.UUID) string {
	if b == "" || id == (identity.UUID{}) {
		return ""
	}
	return string(b) + path + id.String()
}

// An Address says where a dashboard is, and for whom.
type Address struct {
	Base Base
	// IsLocal says that Base works only on this machine.
	IsLocal bool
}
