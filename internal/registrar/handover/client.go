// Package handover carries the history of a lone registrar to its successor, which starts with an empty disk.
//
// A registrar that has stopped sends its files to a server. The successor fetches them, and has the server discard
// them before it starts: an outdated copy would run queued runs again. Each archive has an id, which stays in the
// directories of its sender and its receiver until then. A server discards only the archive whose id it is given, and
// sets any other aside.
//
// While the server itself is replaced, its host name stands for both processes. So a successor asks all addresses, and
// a server does not stop while it holds files.
package handover

import (
	"archive/tar"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

const (
	dialTimeout     = 2 * time.Second
	retryPause      = 250 * time.Millisecond
	transferTimeout = 2 * time.Minute // The chart gives a pod this much more time to stop and to start.
	// nameTimeout is how long Fetch waits for a first address. It is short, because a first install has none either.
	nameTimeout = 3 * time.Second
	// DNSTimeout is how long an address may be missing. The DNS caches of Kubernetes lag by up to 30 seconds.
	DNSTimeout = 40 * time.Second
)

// idFile has the id of an archive, and is its first file.
const idFile = "handover-id"

var errNoServer = errors.New("there is no handover server")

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
	// Timeout is how long Send, Fetch and Discard try to reach a server. If zero, they try once.
	Timeout time.Duration
	// Logger must not be nil.
	Logger *slog.Logger
}

// Lookup returns each address of hostPort. A name that does not exist has none. The lookup has its own timeout, so that
// a hanging resolver cannot block the caller.
func Lookup(ctx context.Context, hostPort string) ([]string, error) {
	host, port, err := net.SplitHostPort(hostPort)
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithTimeout(ctx, 5*dialTimeout)
	defer stop()
	addrs, err := net.DefaultResolver.LookupHost(ctx, host)
	if e, ok := errors.AsType[*net.DNSError](err); ok && e.IsNotFound {
		return nil, nil
	}
	for i, ip := range addrs {
		addrs[i] = net.JoinHostPort(ip, port)
	}
	return addrs, err
}

// Send uploads the files of the state directory to the first server that accepts them, and retries for c.Timeout. It
// does nothing if the directory is empty. Nothing may change the files meanwhile.
func (c *Client) Send(ctx context.Context) error {
	if c.isEmpty() {
		return nil
	}
	return c.retry(ctx, c.Timeout, func(addrs []string) error {
		err := errNoServer
		for _, addr := range addrs {
			if err = c.put(ctx, addr); err == nil {
				break
			}
		}
		return err
	})
}

// Fetch downloads the files of the previous registrar from whichever server holds them. A directory that already has
// files is left alone. The error matches [ErrNoAnswer] if a server cannot be reached and no transfer began, or if a
// transfer broke off and the remaining servers all answer that they have no files. The caller may then start without
// the files. After any other error, a server may still have them.
func (c *Client) Fetch(ctx context.Context) error {
	// The directory counts as empty until its last file is complete.
	if !c.isEmpty() {
		return nil
	}
	hasBegunTransfer := false
	// If DNS lists no server, as in a first install, the retries end after the short nameTimeout.
	err := c.retry(ctx, nameTimeout, func(addrs []string) (failures error) {
		for _, addr := range addrs {
			// A server without files answers with no body, which is no error, and the callback is not called.
			err := c.ask(ctx, http.MethodGet, addr, nil, func(r io.Reader) error {
				hasBegunTransfer = true
				return c.unpack(r)
			})
			if !c.isEmpty() {
				return nil
			}
			failures = errors.Join(failures, err)
		}
		return failures
	})
	// An earlier try began a transfer, but none of the servers that remain has the files.
	if err == nil && hasBegunTransfer && c.isEmpty() {
		return fmt.Errorf("%w: the transfer broke off, and its server is gone", ErrNoAnswer)
	}
	if err != nil && !hasBegunTransfer {
		return fmt.Errorf("%w: %w", ErrNoAnswer, err)
	}
	return err
}

// Discard deletes the copy of c.Dir that a handover server keeps for the registrar's successor. The directory has the
// queue, whose runs a later registrar would otherwise repeat. Sending or fetching the directory leaves the id of the
// copy in a file, so without that file there is no copy. If no server confirms in time, Discard calls disarm, which
// must make the directory safe to use beside its copy. After an error, the directory must be neither used nor sent.
func (c *Client) Discard(ctx context.Context, disarm func(why error) error) error {
	path := filepath.Join(c.Dir, idFile)
	id, err := os.ReadFile(path)
	// An empty directory has no queue to run twice, so an id left by a broken transfer is just removed.
	if errors.Is(err, fs.ErrNotExist) || c.isEmpty() {
		return os.RemoveAll(path)
	}
	if err != nil {
		return err
	}
	// The wait outlasts a shutdown. Otherwise a registrar that is stopped just after its start would call disarm
	// needlessly.
	ctx = context.WithoutCancel(ctx)
	why := c.retry(ctx, c.Timeout, func(addrs []string) error {
		failures := errors.New("no handover server has confirmed")
		for _, addr := range addrs {
			outcome, err := c.clear(ctx, addr, string(id))
			// Only the server that had the copy gives this answer.
			if outcome == discarded {
				return nil
			}
			failures = errors.Join(failures, err)
		}
		return failures
	})
	if why != nil {
		if err := disarm(why); err != nil {
			return err
		}
	}
	return os.Remove(path)
}

// Sweep asks all handover servers to stop offering their archives. An archive has the files that an earlier registrar
// left for its successor. It is outdated once this registrar runs, so the next one must not get it. Sweep repeats the
// request for at least [DNSTimeout], and then until all servers answer or ctx is done.
func (c *Client) Sweep(ctx context.Context) {
	began := time.Now()
	hasWarned := false
	for pause := retryPause; sleep.For(ctx, pause) == nil; pause = min(2*pause, 10*time.Second) {
		addrs, failures := c.servers(ctx)
		for _, addr := range addrs {
			// The empty id matches no archive, so the server sets its archive aside instead of deleting it. Nobody may
			// have fetched that archive, and an operator can then still restore it.
			_, err := c.clear(ctx, addr, "")
			failures = errors.Join(failures, err)
		}
		if time.Since(began) < DNSTimeout { // DNS may not list all servers yet.
			continue
		}
		switch {
		case failures == nil:
			return
		case !hasWarned:
			hasWarned = true
			// Log: The next update may lose the history and the queue. Check the chart's handover pod.
			c.Logger.Warn("handover server does not answer", slog.Any("error", failures))
		}
	}
}

// clear asks one server to stop offering its archive. The server deletes the archive if it has the given id, and
// otherwise sets it aside for an operator to restore. outcome is the constant discarded after a deletion, the new path
// of an archive that was set aside, or empty if the server holds none.
func (c *Client) clear(ctx context.Context, addr, id string) (outcome string, err error) {
	// The caller's cancel is ignored, because an abandoned request could arrive late and set the next upload aside. A
	// short timeout, with room to connect and get an answer, bounds the wait instead.
	ctx, stop := context.WithTimeout(context.WithoutCancel(ctx), 3*dialTimeout)
	defer stop()
	err = c.ask(ctx, http.MethodDelete, addr, strings.NewReader(id), func(r io.Reader) (err error) {
		outcome, err = readShort(r)
		return err
	})
	if err == nil && outcome != "" && outcome != discarded {
		logSetAside(c.Logger.With(slog.String("server", addr)), outcome)
	}
	return outcome, err
}

func readShort(r io.Reader) (string, error) {
	text, err := io.ReadAll(io.LimitReader(r, 512))
	return string(text), err
}

// servers returns at least one address, or an error.
func (c *Client) servers(ctx context.Context) ([]string, error) {
	addrs, err := c.Servers(ctx)
	if err == nil && len(addrs) == 0 {
		return nil, errNoServer
	}
	return addrs, err
}

func (c *Client) isEmpty() bool {
	_, err := os.Stat(filepath.Join(c.Dir, c.Files[len(c.Files)-1]))
	return errors.Is(err, fs.ErrNotExist)
}

// retry calls try with the current server addresses until it succeeds or c.Timeout passes. The shorter limit applies as
// long as DNS lists no server at all, as during a first install.
func (c *Client) retry(ctx context.Context, limit time.Duration, try func(addrs []string) error) error {
	for began := time.Now(); ; {
		addrs, err := c.servers(ctx)
		if !errors.Is(err, errNoServer) {
			limit = c.Timeout
		}
		if err == nil {
			err = try(addrs)
		}
		if err == nil || time.Since(began) >= min(limit, c.Timeout) || sleep.For(ctx, retryPause) != nil {
			return err
		}
	}
}

// ask sends one request to the handover server at addr, over a new connection. It passes the body of a 200 answer to
// read, which is nil if no body is expected. A 204 answer is a success too, and any other is an error.
func (c *Client) ask(ctx context.Context, method, addr string, body io.Reader, read func(io.Reader) error) error {
	request, err := http.NewRequestWithContext(ctx, method, "https://"+addr+route, body)
	if err != nil {
		return err
	}
	// Connecting and the handshake have short limits of their own, so that a dead server does not use up the time that
	// a whole transfer may take.
	client := http.Client{Timeout: transferTimeout, Transport: &http.Transport{
		DialContext: (&net.Dialer{Timeout: dialTimeout}).DialContext, DisableKeepAlives: true,
		TLSClientConfig: tlsConfig(c.Keys), TLSHandshakeTimeout: 5 * dialTimeout,
	}}
	answer, err := client.Do(request)
	if err != nil {
		return err
	}
	defer func() { _ = answer.Body.Close() }() // It was only read.
	switch {
	case answer.StatusCode == http.StatusNoContent:
		return nil
	case answer.StatusCode == http.StatusOK && read != nil:
		return read(answer.Body)
	}
	why, _ := readShort(answer.Body) // The status says enough without it.
	return fmt.Errorf("%s answers %s: %s", addr, answer.Status, why)
}

// put sends the files to one server, as a tar archive.
func (c *Client) put(ctx context.Context, addr string) error {
	r, w := io.Pipe()
	var packing sync.WaitGroup
	packing.Go(func() { w.CloseWithError(c.pack(w)) })
	defer packing.Wait()
	// Closing r unblocks the packing goroutine if the request ended early.
	return errors.Join(c.ask(ctx, http.MethodPut, addr, r, nil), r.Close())
}

// pack writes the files as a tar archive, skipping missing ones. The first entry is a new random id. It is also saved
// in the directory, so that the server can later be told to discard exactly this archive.
func (c *Client) pack(w io.Writer) error {
	archive := tar.NewWriter(w)
	id := rand.Text()
	// w is a pipe, so this blocks until a server is connected. No id is saved if no server can have a copy.
	if err := archive.WriteHeader(&tar.Header{Name: idFile, Size: int64(len(id))}); err != nil {
		return err
	}
	if err := save(filepath.Join(c.Dir, idFile), io.TeeReader(strings.NewReader(id), archive)); err != nil {
		return err
	}
	for _, name := range c.Files {
		if err := addFile(archive, filepath.Join(c.Dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return archive.Close()
}

// addFile appends the file at path to archive, under its base name.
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

// unpack saves the known files of a tar archive in c.Dir, up to the last of c.Files. It also saves the archive's id,
// with which the server can later be told to delete its copy.
func (c *Client) unpack(r io.Reader) error {
	names := append([]string{idFile}, c.Files...)
	// The directory counts as empty until the last of c.Files exists. An archive that ends before that is an error.
	for archive := tar.NewReader(r); c.isEmpty(); {
		header, err := archive.Next()
		if err != nil {
			return err
		}
		if i := slices.Index(names, header.Name); i >= 0 { // A later release may send further files.
			if err := save(filepath.Join(c.Dir, names[i]), archive); err != nil {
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
