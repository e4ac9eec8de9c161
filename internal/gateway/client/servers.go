package client

import (
	"context"
	"errors"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/user/logins"
)

// belowAPI is the path of a server's gateway on its API port.
const belowAPI = "/gateway"

// Servers has the URLs of the servers of a cluster.
type Servers struct {
	// Gateways lacks the client's own. If the client uses the API port of its server, so do the URLs of the servers that
	// have a gateway there.
	Gateways []string
	// Registrars begins with that of the server that has answered, on the way that the client has taken.
	Registrars []string
	// IsGuess says that the client may have to reach the first registrar at another port than the advertised one.
	IsGuess bool
	// Stamp is for [webcore.ListStamp].
	Stamp string
}

// maxServers is how many servers a client remembers.
const maxServers = 32

// SaveIn replaces the further gateways of a login, and its registrars unless the user has chosen those.
func (s *Servers) SaveIn(c *logins.Cluster) {
	c.Gateways, c.Stamp = s.Gateways, s.Stamp
	if c.AnyName && !s.IsGuess {
		c.Registrars = s.Registrars
	}
	if !slices.Contains(c.Gateways, c.Preferred) {
		c.Preferred = ""
	}
}

// A clusterInfo is what a server says about its cluster. The server that answers names itself first.
type clusterInfo struct {
	Advertised string
	Stamp      string
	Port       string // It is "all" at a port that has both the API and the gateway.
	Servers    []struct {
		Host         string
		API, Gateway int
		HasOnePort   bool `json:"one_port"`
	}
}

// Servers asks a server for the addresses of its cluster. Other gateways answer with a problem.
func (c *Client) Servers(ctx context.Context) (all Servers, err error) {
	resp, base, err := c.send(ctx, request{method: http.MethodGet, path: "/v1/cluster"})
	if err != nil {
		return all, err
	}
	var info clusterInfo
	if err := c.decode(ctx, resp, &info); err != nil {
		return all, err
	}
	if len(info.Servers) == 0 {
		return all, errors.New("the answer names no server")
	}
	all.Stamp, info.Servers = info.Stamp, info.Servers[:min(len(info.Servers), maxServers)]
	// The first server goes last, because it is mostly the client's own by another name.
	for _, s := range slices.Concat(info.Servers[1:], info.Servers[:1]) {
		url := urlAt(s.Host, s.Gateway)
		if s.HasOnePort && (strings.HasSuffix(c.base, belowAPI) || info.Port == "all") {
			url = urlAt(s.Host, s.API) + belowAPI
		}
		if url != c.base {
			all.Gateways = append(all.Gateways, url)
		}
	}
	own, isBelowAPI := strings.CutSuffix(base, belowAPI)
	if !isBelowAPI {
		// Behind a front, the entry of the server has the port of that.
		_, port, _ := net.SplitHostPort(info.Advertised)
		own = "https://" + net.JoinHostPort(resp.Request.URL.Hostname(), port)
		all.IsGuess = !info.Servers[0].HasOnePort
	}
	all.Registrars = []string{own}
	for _, s := range info.Servers[1:] {
		all.Registrars = append(all.Registrars, urlAt(s.Host, s.API))
	}
	return all, nil
}

func urlAt(host string, port int) string {
	return "https://" + net.JoinHostPort(host, strconv.Itoa(port))
}

// Registrar returns the URL of the registrar of the server that has the gateway, or "" if the gateway is that of a plain
// node. If no gateway answers, the error comes with the most likely URL.
func (c *Client) Registrar(ctx context.Context) (string, error) {
	bare := strings.TrimSuffix(c.base, belowAPI)
	var info struct{ Port string }
	resp, err := c.sendTo(ctx, bare, request{method: http.MethodGet, path: "/v1/cluster", isForAnyPart: true})
	if err == nil {
		err = c.decode(ctx, resp, &info)
	}
	switch {
	case info.Port == "all", info.Port == "api":
		return bare, nil
	case info.Port == "gateway":
		all, err := c.Servers(ctx)
		return append(all.Registrars, bare)[0], err
	case IsAway(err):
		return bare, err
	}
	return "", nil
}

// IsAway reports whether err says that no server has got a request, or that it cannot answer just now.
func IsAway(err error) bool {
	if p, ok := errors.AsType[*web.Problem](err); ok {
		return p.Status >= http.StatusInternalServerError
	}
	lost, ok := errors.AsType[*ConnectionError](err)
	return ok && lost.MayHaveArrived || errors.As(err, new(unconnectedError))
}
