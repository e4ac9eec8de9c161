package enroll

import (
	"errors"
	"net"
	"strconv"
	"strings"

	"github.com/tandem-actors/tandem/internal/base/lazy"
	"github.com/tandem-actors/tandem/internal/base/usertext"
	"github.com/tandem-actors/tandem/internal/trust/issuer"
)

// This file parses the address of a server: host:port, and then the path if a proxy serves it below one.

// DefaultPort is the port of a server's API, unless it was started with another.
const DefaultPort = 8400

const httpsPort = "443"

// plainPath matches the paths that need neither escapes nor cleaning.
var plainPath = lazy.Regexp(`^(/[\w~@+-][\w.~@+-]*)*$`)

// ParseAddress returns the address for HOST or HOST:PORT, which may have https:// before it and a path after it. Only
// proxies have paths, so the default port is then 443.
func ParseAddress(text string) (string, error) {
	addrs, err := ParseAddresses(text)
	if err != nil {
		return "", err
	}
	return addrs[0], nil
}

// ParseAddresses returns the result of [ParseAddress], and a second address if text has neither a port nor a path. That
// is host:443 for a URL. Otherwise it is the bare host, at which [ClientAt] tries the port 443 as a guess.
func ParseAddresses(text string) ([]string, error) {
	text, isURL := strings.CutPrefix(usertext.Clean(text), "https://")
	text, path := cutPath(strings.TrimRight(text, "/"))
	host, port, err := net.SplitHostPort(text)
	hasPort := err == nil
	if !hasPort {
		host, port = strings.Trim(text, "[]"), httpsPort
	}
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 || !issuer.IsHost(host) {
		return nil, errors.New("the address of the server is neither HOST nor HOST:PORT") // It may be a token, so it is not quoted.
	}
	addr, usual := net.JoinHostPort(host, port), net.JoinHostPort(host, strconv.Itoa(DefaultPort))
	switch {
	case !plainPath().MatchString(path):
		return nil, errors.New("the path in the address of the server must consist of plain words, like /tools/tandem")
	case hasPort || path != "":
		return []string{addr + path}, nil
	case isURL:
		return []string{usual, addr}, nil
	}
	return []string{usual, host}, nil
}

// ParseFront returns the address of a load balancer. Without a port, a URL means 443, and a bare host [DefaultPort].
func ParseFront(text string) (string, error) {
	addrs, err := ParseAddresses(text)
	if err != nil {
		return "", err
	}
	if last := addrs[len(addrs)-1]; !issuer.IsHost(last) {
		return last, nil
	}
	return addrs[0], nil
}

// SplitAddress returns the host and the port of a result of [ParseAddress]. For other texts, both are empty.
func SplitAddress(addr string) (host, port string) {
	addr, _ = cutPath(addr)
	host, port, _ = net.SplitHostPort(addr)
	return host, port
}

// cutPath splits addr before its first slash.
func cutPath(addr string) (before, path string) {
	before, _, _ = strings.Cut(addr, "/")
	return before, addr[len(before):]
}
