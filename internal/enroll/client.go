package enroll

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/link/webcore"
)

const (
	connectTimeout = 5 * time.Second
	requestTimeout = 20 * time.Second
	startTimeout   = 30 * time.Second // for a server that says that it is starting
	startPause     = 250 * time.Millisecond

	// MaxSkew is how much the clock of a machine may differ from the server's when it enrolls. Certificates allow for
	// more, but ids, expiries and the history have times that people compare.
	// Limit (cluster): Difference between the clocks of a server and a machine: {}. The machine cannot join or log in.
	MaxSkew = 5 * time.Minute
)

// Errors of a [Client]. If a server refuses, the error is a [*webcore.Problem].
var (
	ErrUnreachable = errors.New("it does not answer")
	ErrFalseServer = errors.New("its certificate is not that of the cluster for which the token was made")
	ErrNoEnrolling = errors.New("it answers, but lets no machines in")
	ErrSkew        = errors.New("the clocks differ")
)

// A Client asks one server of the cluster with a pin.
type Client struct {
	Addr  string // As from [ParseAddress].
	Pin   Pin
	Proxy func(*http.Request) (*url.URL, error) // It may be nil.
	// MayBeFronted also accepts a proxy in front of the server, if the system's authorities vouch for the host of Addr.
	MayBeFronted bool
	// Applicant goes with a request of Enroll.
	Applicant Applicant

	isUnverified bool           // It accepts any server, so it must send no token.
	mayLeave     bool           // See [webcore.HeaderFailover].
	isGuess      bool           // The user has not named the port of Addr, so any other service may have it.
	roots        *x509.CertPool // Tests replace the system's authorities.
}

// Info asks the server about its cluster. The server's own entry has the host of c.Addr.
func (c Client) Info(ctx context.Context) (info Info, err error) {
	chain, err := c.do(ctx, http.MethodGet, Path, "", nil, &info)
	if err != nil {
		return info, err
	}
	return info, c.complete(&info, chain)
}

// complete checks the authority of info, and gives the server that has answered the host at which this machine reaches it.
func (c Client) complete(info *Info, chain []*x509.Certificate) (err error) {
	if len(info.Servers) == 0 {
		return c.failure(ErrNoEnrolling)
	}
	if info.Authority, info.IsFronted, err = c.authorityOf(chain, info); err != nil {
		return c.failure(err)
	}
	info.Servers[0].Host, _ = SplitAddress(c.Addr)
	return nil
}

// Enroll sends a token of that kind, and returns what it yields.
func (c Client) Enroll(ctx context.Context, kind Kind, token string) (*Grant, error) {
	info, err := c.AwaitInfo(ctx)
	if err != nil {
		return nil, err
	}
	if err := checkSkew(time.Now(), info.Time); err != nil {
		return nil, c.failure(err)
	}
	g := new(Grant)
	chain, err := c.do(ctx, http.MethodPost, pathEnroll, token, request{kind, info.Servers[0].Host, c.Applicant}, g)
	if err != nil {
		return nil, err
	}
	lacksNodeKey := (kind == Join || kind == JoinServer) && g.NodeKey == ""
	lacksLedger := kind == JoinServer && g.Ledger == nil
	if lacksNodeKey || lacksLedger {
		return nil, c.failure(errors.New("its answer lacks the keys"))
	}
	return g, c.complete(&g.Info, chain)
}

// AwaitInfo asks the server to describe its cluster. While the server is starting, it asks again for up to startTimeout.
func (c Client) AwaitInfo(ctx context.Context) (Info, error) {
	for deadline := time.Now().Add(startTimeout); ; {
		info, err := c.Info(ctx)
		p, ok := errors.AsType[*webcore.Problem](err)
		isStarting := ok && p.Status == http.StatusServiceUnavailable
		if !isStarting || time.Now().After(deadline) || sleep.For(ctx, startPause) != nil {
			return info, err
		}
	}
}

// checkSkew returns an error if this machine's time is too far from the server's.
func checkSkew(here, there time.Time) error {
	if skew := here.Sub(there); skew.Abs() > MaxSkew {
		const format = "%w by %v: this machine has %s, and the server %s"
		return fmt.Errorf(format, ErrSkew, skew.Abs().Round(time.Second), here.UTC().Format(time.RFC3339), there.UTC().Format(time.RFC3339))
	}
	return nil
}

func (c Client) failure(err error) error { return fmt.Errorf("server %s: %w", c.Addr, err) }

// do sends a request with body, which may be nil, and decodes the answer. It returns the certificates of the server.
// If that cannot serve, it tries again, because a load balancer may then choose another.
func (c Client) do(ctx context.Context, method, path, token string, body, answer any) (chain []*x509.Certificate, err error) {
	for left := webcore.MaxRefusals; left >= 0; left-- {
		c.mayLeave = c.MayBeFronted && method == http.MethodPost && left > 0 // Only a POST needs the disk.
		chain, err = c.doOnce(ctx, method, path, token, body, answer)
		if !c.MayBeFronted || !IsServerFault(err) {
			break
		}
	}
	return chain, err
}

// doOnce is one try of do, on a new connection.
func (c Client) doOnce(ctx context.Context, method, path, token string, body, answer any) ([]*x509.Certificate, error) {
	limited, stop := context.WithTimeout(ctx, requestTimeout)
	defer stop()
	var content io.Reader
	if body != nil {
		content = bytes.NewReader(encodeJSON(body))
	}
	req, err := http.NewRequestWithContext(limited, method, "https://"+c.Addr+path, content)
	if err != nil {
		return nil, c.failure(err)
	}
	req.Header.Set(headerBuild, release.Own().Word())
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	if c.mayLeave {
		req.Header.Set(webcore.HeaderFailover, "true")
	}
	resp, err := c.transport().RoundTrip(req) // It follows no redirect.
	switch {
	case ctx.Err() != nil && err != nil:
		return nil, c.failure(context.Cause(ctx))
	case errors.Is(err, ErrFalseServer):
		return nil, c.failure(ErrFalseServer)
	case errors.As(err, new(tls.RecordHeaderError)):
		return nil, c.failure(fmt.Errorf("%w: it has no TLS", ErrNoEnrolling))
	case err != nil:
		return nil, c.failure(fmt.Errorf("%w: %w", ErrUnreachable, err))
	}
	defer resp.Body.Close() //nolint:errcheck // Nothing was written.
	if err := readAnswer(resp, token != "", answer); err != nil {
		return nil, c.failure(err)
	}
	return resp.TLS.PeerCertificates, nil
}

func (c Client) transport() *http.Transport {
	return &http.Transport{
		Proxy: c.Proxy, DialContext: (&net.Dialer{Timeout: connectTimeout}).DialContext, TLSHandshakeTimeout: connectTimeout, DisableKeepAlives: true,
		TLSClientConfig: c.tlsConfig(),
	}
}

// PeerTransport returns a transport that talks only to the servers of the cluster with pin. Each request has a connection
// of its own, and so is never repeated.
func PeerTransport(pin Pin) http.RoundTripper { return Client{Pin: pin}.transport() }

// readAnswer decodes the body of resp into answer, or returns the problem in it.
func readAnswer(resp *http.Response, hasToken bool, answer any) error {
	body := json.NewDecoder(io.LimitReader(resp.Body, maxLedger))
	switch status := resp.StatusCode; {
	case status == http.StatusOK:
		if err := body.Decode(answer); err != nil {
			if errors.Is(err, io.ErrUnexpectedEOF) || errors.As(err, new(net.Error)) {
				err = fmt.Errorf("%w: %w", ErrUnreachable, err)
			}
			return fmt.Errorf("read its answer: %w", err)
		}
		return nil
	case status == http.StatusNotFound, status == http.StatusUnauthorized && !hasToken:
		return ErrNoEnrolling
	}
	p := new(webcore.Problem)
	_ = body.Decode(p) // Without a problem, the status must do.
	if p.Code == "" && (resp.StatusCode == http.StatusBadGateway || resp.StatusCode == http.StatusGatewayTimeout) {
		return fmt.Errorf("%w: its proxy says %s", ErrUnreachable, resp.Status)
	}
	p.Status = resp.StatusCode
	p.Detail = cmp.Or(p.Detail, resp.Status)
	return p
}

// CheckPort returns an error that matches [ErrUnreachable] unless addr accepts connections. what names the port.
func CheckPort(ctx context.Context, addr, what string) error {
	conn, err := (&net.Dialer{Timeout: connectTimeout}).DialContext(ctx, "tcp", addr)
	if err != nil {
		return fmt.Errorf("%s at %s: %w: %w", what, addr, ErrUnreachable, err)
	}
	return conn.Close()
}
