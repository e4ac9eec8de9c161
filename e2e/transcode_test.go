//go:build linux

package e2e_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/testkit"
)

// The story that this project began with: clients of a service leave while its
// workers, Python with programs underneath, are at work for them. Afterwards the
// others have the right results, the service is up, and nothing is left of what
// was abandoned (J-01, J-03, J-20).
func TestTranscode_J01_J03_J20_halfOfTheClientsLeave(t *testing.T) {
	t.Parallel()
	halfLeave(t, 20)
}

func TestLongTranscode_J01_J03_J20_halfOfManyClientsLeave(t *testing.T) {
	testkit.Long(t)
	// It runs alone, because its many processes take the processors from other trials.
	halfLeave(t, 100)
}

// halfLeave has so many clients ask for a file each, and half of them leave.
func halfLeave(t *testing.T, clients int) {
	for _, program := range []string{"python3", "gzip"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("no %s on this machine", program)
		}
	}
	files := t.TempDir()
	sources := writeSources(t, files, clients)
	l := localWith(t, []string{"FILES=" + files, patientLinks}, "--config", "../examples/transcode/node.yaml")

	parts := &partList{dir: files}
	var wg sync.WaitGroup
	for i := range clients {
		wg.Go(func() {
			if i%2 == 0 {
				l.transcode(context.Background(), t, files, i, sources[i])
				return
			}
			ctx, leave := context.WithCancel(context.Background())
			defer leave()
			patience := testTimeout // It leaves while a worker is at it.
			if i%4 == 3 {
				patience = time.Duration(i) * 5 * time.Second / time.Duration(clients) // Or while it waits for one.
			}
			wg.Go(func() {
				awaitWork(ctx, parts, name(i), patience)
				leave()
			})
			l.transcode(ctx, t, files, i, sources[i])
		})
	}
	wg.Wait()
	// Some have left before their request had reached an actor, or just as their work had ended.
	l.prints(clients/20, `context canceled  transcoder/transcode  by anyone@node-1: client disconnected$`)

	var left, working, dead []string
	defer func() {
		if len(left)+len(working)+len(dead) > 0 {
			t.Errorf("left are the files %q, the processes %v and the zombies %v", left, working, dead)
		}
	}()
	testkit.Eventually(t, "the end of all that was abandoned", func() bool {
		left, _ = filepath.Glob(filepath.Join(files, "*.part")) // The pattern is a good one.
		working, dead = descendants(t, l.cmd.Process.Pid, "gzip"), descendants(t, l.cmd.Process.Pid, "(zombie)")
		return len(left)+len(working)+len(dead) == 0
	})
	l.transcode(context.Background(), t, files, 1, sources[1]) // For whom it was abandoned before.
}

func name(i int) string { return fmt.Sprintf("%03d.gz", i) }

// writeSources writes n files and returns what is packed in them.
func writeSources(t *testing.T, dir string, n int) (sources [][]byte) {
	t.Helper()
	err := filepath.WalkDir(goSource(t), func(path string, d fs.DirEntry, err error) error {
		if err != nil || len(sources) == n {
			return err
		}
		if info, err := d.Info(); err != nil || !strings.HasSuffix(path, ".go") || info.Size() < 100_000 {
			return err
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		text = bytes.Repeat(text, 1+2_000_000/len(text)) // A tenth of a second of work.
		var packed bytes.Buffer
		w, _ := gzip.NewWriterLevel(&packed, gzip.BestSpeed)
		_, err = w.Write(text)
		err = errors.Join(err, w.Close(), os.WriteFile(filepath.Join(dir, name(len(sources))), packed.Bytes(), 0o600))
		sources = append(sources, text)
		return err
	})
	if err != nil || len(sources) != n {
		t.Fatalf("%d of %d files, %v", len(sources), n, err)
	}
	return sources
}

// A partList lists the files that workers are writing. All clients share it, because a list of its own for each would
// leave this process no time for its requests.
type partList struct {
	dir string

	mu     sync.Mutex
	names  []string
	expiry time.Time
}

// has reports whether a worker is at file.
func (p *partList) has(file string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Now().After(p.expiry) {
		p.names, _ = filepath.Glob(filepath.Join(p.dir, "*.part")) // The pattern is a good one.
		p.expiry = time.Now().Add(10 * time.Millisecond)
	}
	return slices.ContainsFunc(p.names, func(part string) bool { return strings.HasPrefix(filepath.Base(part), file+".") })
}

// awaitWork returns when a worker is at file, or after a while.
func awaitWork(ctx context.Context, parts *partList, file string, while time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, while)
	defer cancel()
	for ticker := time.NewTicker(20 * time.Millisecond); ; {
		select {
		case <-ticker.C:
			if parts.has(file) {
				return
			}
		case <-ctx.Done():
			return
		}
	}
}

// transcode has a file transcoded, and compares the result with its source. It may
// only fail because ctx is done.
func (l *local) transcode(ctx context.Context, t *testing.T, files string, i int, source []byte) {
	limited, cancel := context.WithTimeout(ctx, testTimeout)
	defer cancel()
	resp, err := postPromptly(limited, t, l.gateway+"/v1/actors/transcoder/transcode", fmt.Sprintf(`{"file": %q}`, name(i)))
	if err != nil {
		if ctx.Err() == nil {
			t.Errorf("file %d: %v", i, err)
		}
		return
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	var sizes struct{ Before, After int }
	if err != nil && ctx.Err() != nil {
		return
	}
	if err := errors.Join(err, json.Unmarshal(answer, &sizes)); err != nil || resp.StatusCode != http.StatusOK || sizes.After == 0 || sizes.After >= sizes.Before {
		t.Errorf("file %d: %s, %s, %v", i, resp.Status, answer, err)
		return
	}
	packed, err := os.Open(filepath.Join(files, strings.TrimSuffix(name(i), ".gz")+".small.gz"))
	if err != nil {
		t.Error(err)
		return
	}
	defer packed.Close()
	r, err := gzip.NewReader(packed)
	if err != nil {
		t.Errorf("file %d: %v", i, err)
		return
	}
	if text, err := io.ReadAll(r); err != nil || !bytes.Equal(text, source) {
		t.Errorf("file %d: %d bytes of %d, or others, %v", i, len(text), len(source), err)
	}
}

// postPromptly posts body on a connection of its own. The gateway closes a connection that sends nothing for five
// seconds. So postPromptly tries again if a busy machine has kept this process from sending for nearly that long.
func postPromptly(ctx context.Context, t *testing.T, url, body string) (*http.Response, error) {
	for {
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(body))
		if err != nil {
			return nil, err
		}
		var isPrompt atomic.Bool
		dial := func(ctx context.Context, network, address string) (net.Conn, error) {
			due := time.Now().Add(4 * time.Second)
			conn, err := new(net.Dialer).DialContext(ctx, network, address)
			if err != nil {
				isPrompt.Store(true)
				return nil, err
			}
			return &writtenConn{conn, sync.OnceFunc(func() { isPrompt.Store(time.Now().Before(due)) })}, nil
		}
		resp, err := (&http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}).Do(req)
		if err == nil || ctx.Err() != nil || isPrompt.Load() {
			return resp, err
		}
		t.Logf("the request %s was sent too late: %v", body, err)
	}
}

// A writtenConn calls written after each write.
type writtenConn struct {
	net.Conn
	written func()
}

func (c *writtenConn) Write(p []byte) (int, error) {
	defer c.written()
	return c.Conn.Write(p)
}

// descendants returns the processes below pid whose name is program, or, for
// "(zombie)", that are dead and wait to be reaped.
func descendants(t *testing.T, pid int, program string) (found []string) {
	t.Helper()
	parent, what := map[int]int{}, map[int]string{}
	for id, text := range processFiles("stat") {
		_, rest, _ := strings.Cut(text, " (")
		comm, rest, _ := strings.Cut(rest, ") ")
		fields := strings.Fields(rest)
		if fields[0] == "Z" {
			comm = "(zombie)"
		}
		parent[id] = number(t, fields[1])
		what[id] = comm
	}
	if len(what) == 0 {
		t.Fatal("no processes to look at")
	}
	for id, name := range what {
		above := id
		for above != pid && above != 0 {
			above = parent[above]
		}
		if above == pid && name == program {
			found = append(found, fmt.Sprint(id))
		}
	}
	return found
}
