// Package handover carries the history of a lone registrar to its successor, which starts with an empty disk.
//
// A registrar that has stopped sends its files to a server. The successor fetches them before it starts, and then has
// the server discard them: an outdated copy would run queued runs again. The server does not interpret the files.
//
// While the server itself is replaced, its host name stands for both processes. So a successor asks all addresses, and
// a server does not stop while it holds files.
package handover

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/base/keys"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/base/statedir"
)

const (
	dialTimeout     = 2 * time.Second
	retryPause      = 250 * time.Millisecond
	transferTimeout = 2 * time.Minute // The chart gives a pod this much more time to stop and to start.
)

// ErrNoAnswer says that a server which may hold the files does not answer.
var ErrNoAnswer = errors.New("a handover server does not answer")

// A Client moves the files of a state directory. Its methods must not be called at the same time.
type Client struct {
	// Servers returns the host:port of all servers. See [Lookup].
	Servers func(context.Context) ([]string, error)
	// Keys are the registrars' keys. If nil, the servers must have none either.
	Keys *keys.Keyring
	// Dir is the state directory.
	Dir string
	// Files are names in Dir. The directory counts as empty without the last one; the others may be missing.
	Files []string
	// Timeout is how long Send and Fetch try to reach a server. If zero, they try once.
	Timeout time.Duration
}

// Lookup returns each address of hostPort. A name that does not exist has none.
func Lookup(ctx context.Context, hostPort string) ([]string, error) {
	host, port, err := net.SplitHostPort(hostPort)
	if err != nil {
		return nil, err
	}
	addrs, err := net.DefaultResolver.LookupHost(ctx, host)
	if e, ok := errors.AsType[*net.DNSError](err); ok && e.IsNotFound {
		return nil, nil
	}
	for i, ip := range addrs {
		addrs[i] = net.JoinHostPort(ip, port)
	}
	return addrs, err
}

// Send copies the files to one server, unless the directory is empty. Nothing may change them meanwhile.
func (c *Client) Send(ctx context.Context) error {
	if c.isEmpty() {
		return nil
	}
	return c.retry(ctx, func(addrs []string) error {
		err := errors.New("there is no handover server")
		for _, addr := range addrs {
			if err = c.put(ctx, addr); err == nil {
				break
			}
		}
		return err
	})
}

// Fetch fills an empty directory, if a server holds files. After any error but [ErrNoAnswer], a server still has them.
func (c *Client) Fetch(ctx context.Context) error {
	if !c.isEmpty() {
		return nil
	}
	isHeld := false
	err := c.retry(ctx, func(addrs []string) (failures error) {
		for _, addr := range addrs {
			err := c.ask(ctx, http.MethodGet, addr, nil, func(r io.Reader) error {
				isHeld = true
				return c.unpack(r)
			})
			if !c.isEmpty() {
				return nil
			}
			failures = errors.Join(failures, err)
		}
		return failures
	})
	if err != nil && !isHeld {
		return fmt.Errorf("%w: %w", ErrNoAnswer, err)
	}
	return err
}

// Discard removes the files from all servers. It tries at least once, and goes on until it succeeds or ctx is done.
func (c *Client) Discard(ctx context.Context) {
	for pause := retryPause; ; pause = min(2*pause, 10*time.Second) {
		// An abandoned request could arrive late, and remove the files of the next Send.
		attempt, stop := context.WithTimeout(context.WithoutCancel(ctx), 3*dialTimeout)
		addrs, err := c.Servers(attempt)
		for _, addr := range addrs {
			err = errors.Join(err, c.ask(attempt, http.MethodDelete, addr, nil, nil))
		}
		stop()
		if err == nil || sleep.For(ctx, pause) != nil {
			return
		}
	}
}

func (c *Client) isEmpty() bool {
	_, err := os.Stat(filepath.Join(c.Dir, c.Files[len(c.Files)-1]))
	return errors.Is(err, fs.ErrNotExist)
}

// retry calls try with the present servers until it succeeds, or c.Timeout is over.
func (c *Client) retry(ctx context.Context, try func(addrs []string) error) error {
	for deadline := time.Now().Add(c.Timeout); ; {
		addrs, err := c.Servers(ctx)
		if err == nil {
			err = try(addrs)
		}
		if err == nil || !time.Now().Before(deadline) || sleep.For(ctx, retryPause) != nil {
			return err
		}
	}
}

// ask sends one request, and calls read if the answer has files.
func (c *Client) ask(ctx context.Context, method, addr string, body io.Reader, read func(io.Reader) error) error {
	request, err := http.NewRequestWithContext(ctx, method, "https://"+addr+route, body)
	if err != nil {
		return err
	}
	client := http.Client{Timeout: transferTimeout, Transport: &http.Transport{
		DialContext: (&net.Dialer{Timeout: dialTimeout}).DialContext, DisableKeepAlives: true,
		TLSClientConfig: tlsConfig(c.Keys), TLSHandshakeTimeout: 5 * dialTimeout,
	}}
	answer, err := client.Do(request)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	switch {
	case answer.StatusCode == http.StatusNoContent:
		return nil
	case answer.StatusCode == http.StatusOK && read != nil:
		return read(answer.Body)
	}
	why, _ := io.ReadAll(io.LimitReader(answer.Body, 512)) // The status says enough without it.
	return fmt.Errorf("%s answers %s: %s", addr, answer.Status, why)
}

// put sends the files to one server, as a tar archive.
func (c *Client) put(ctx context.Context, addr string) error {
	r, w := io.Pipe()
	var packing sync.WaitGroup
	packing.Go(func() { w.CloseWithError(c.pack(w)) })
	defer packing.Wait()
	return errors.Join(c.ask(ctx, http.MethodPut, addr, r, nil), r.Close())
}

func (c *Client) pack(w io.Writer) error {
	archive := tar.NewWriter(w)
	for _, name := range c.Files {
		if err := addFile(archive, filepath.Join(c.Dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return archive.Close()
}

func addFile(archive *tar.Writer, path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if err := archive.WriteHeader(&tar.Header{Name: info.Name(), Size: info.Size()}); err != nil {
		return err
	}
	_, err = io.Copy(archive, f)
	return err
}

func (c *Client) unpack(r io.Reader) error {
	for archive := tar.NewReader(r); c.isEmpty(); {
		header, err := archive.Next()
		if err != nil {
			return err
		}
		if i := slices.Index(c.Files, header.Name); i >= 0 { // A later release may send further files.
			if err := save(filepath.Join(c.Dir, c.Files[i]), archive); err != nil {
				return err
			}
		}
	}
	return nil
}

// save replaces the file at path with all of r, or not at all.
func save(path string, r io.Reader) error {
	return statedir.ReplaceWith(path, 0o600, func(f *os.File) error {
		_, err := io.Copy(f, r)
		return err
	})
}
