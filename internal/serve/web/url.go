package web

import (
	"errors"
	"net/url"
	"strings"

	"github.com/tandem-actors/tandem/internal/base/usertext"
)

// ErrBaseURL is the error for a server's address that has no host, or a scheme other than http and https.
var ErrBaseURL = errors.New("want http://host:port")

// ParseBaseURL parses the address of a server as users give it: a URL, or host:port for plain HTTP.
func ParseBaseURL(addr string) (*url.URL, error) {
	addr = usertext.Clean(addr)
	if !strings.Contains(addr, "://") {
		addr = "http://" + addr
	}
	base, err := url.Parse(addr)
	if wrapped, ok := errors.AsType[*url.Error](err); ok {
		return nil, wrapped.Err // The outer error repeats the address, which may contain a password.
	}
	if base.Host == "" || base.Scheme != "http" && base.Scheme != "https" {
		return nil, ErrBaseURL
	}
	return base, nil
}
