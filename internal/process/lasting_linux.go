package process

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tandem-actors/tandem/internal/process/shim"
)

// shimIdleTime is how long a lasting shim waits for another program.
var shimIdleTime = 5 * time.Second

// A lastingShim runs one program after another, see [shim.Lasting]. It belongs to one reservation, or is idle.
type lastingShim struct {
	cmd     *exec.Cmd
	conn    *os.File
	records *bufio.Reader // Reads conn.
	leaf    shim.Leaf     // The control group of its trees, unless their limits have one; may be empty.
	leafTag uint64        // It gives leaf its name.
	rights  *Restrictions // Those of all its trees; may be nil.
	view    viewKey       // That of its view.
	expiry  *time.Timer   // Runs while it is idle.
	isGone  bool          // Whether close has been called.
}

// idleShims has the lasting shims without a reservation, the latest last. There are never more of them than programs
// have run at once.
type idleShims []*lastingShim

// errShimGone is the error of a request that a shim has certainly not carried out.
var errShimGone = errors.New("its shim was killed")

// startLasting gives r, the request for c, to a lasting shim.
func (g *Group) startLasting(ctx context.Context, t *Tree, c Command, r shim.Request) error {
	hasOwnLeaf := slices.ContainsFunc(t.reservation.Limits, func(l shim.Limit) bool { return !l.IsV1 })
	return g.withShim(ctx, t.reservation, c.Restrictions, func(s *lastingShim) error {
		t.lasting = s
		t.cmd = s.cmd
		t.conn = s.conn
		t.records = s.records
		if !hasOwnLeaf {
			t.leaf, r.Leaf = s.leaf, string(s.leaf)
		}
		return g.add(t, func() error { return s.send(r, c.Input, c.Output, c.Errors) })
	})
}

// guard gives a a shim, which removes its directory and control groups if this process is killed.
func (g *Group) guard(ctx context.Context, a *reservation, rights *Restrictions) error {
	return g.withShim(ctx, a, rights, func(s *lastingShim) error {
		return s.send(shim.Request{Job: shim.Job{Restrictions: &a.Restrictions}})
	})
}

// withShim calls use with the shim of a. If a has none, or it was killed meanwhile, a gets an idle one or a new one.
func (g *Group) withShim(ctx context.Context, a *reservation, rights *Restrictions, use func(*lastingShim) error) (err error) {
	for {
		if a.keeper == nil {
			v, err := rights.view()
			if err != nil {
				return err
			}
			if a.keeper = g.takeIdleShim(rights, v.key()); a.keeper == nil {
				if a.keeper, err = g.newLastingShim(ctx, rights, v); err != nil {
					return err
				}
				return use(a.keeper)
			}
		}
		if err = use(a.keeper); !errors.Is(err, errShimGone) {
			return err
		}
		a.keeper.close()
		a.keeper = nil
	}
}

// newLastingShim starts a shim, and waits until it takes requests.
func (g *Group) newLastingShim(ctx context.Context, rights *Restrictions, v *view) (*lastingShim, error) {
	m, err := findFeatures()
	if err != nil {
		return nil, err
	}
	s := &lastingShim{rights: rights, view: v.key()}
	if s.cmd, s.conn, err = newShim(m.shim, []string{shim.Name, shim.Lasting}, shim.LastingEnv); err != nil {
		return nil, err
	}
	s.cmd.ExtraFiles = withLock(s.cmd.ExtraFiles)
	err = g.onSpawner(ctx, func() error { return startIn(v, s.cmd) })
	_ = s.cmd.ExtraFiles[0].Close()
	if err != nil {
		return nil, errors.Join(err, s.conn.Close())
	}
	tagShim(s.cmd.Process.Pid)
	s.leafTag = tags.take()
	s.leaf = m.leaf(s.leafTag)
	s.records = bufio.NewReaderSize(s.conn, 4*shim.RecordSize)
	_ = s.conn.SetReadDeadline(time.Now().Add(shimTimeout))
	kind, value, err := readRecord(s.conn, s.records)
	if kind == shim.NotHidden {
		err = notHidden(value)
	}
	if err != nil {
		s.close()
		return nil, fmt.Errorf("shim %s: %w", m.shim, err)
	}
	return s, nil
}

// send sends a request with its files.
func (s *lastingShim) send(r shim.Request, files ...*os.File) error {
	b, err := r.Encode()
	if err != nil {
		return err
	}
	var control []byte
	if len(files) > 0 {
		fds := make([]int, len(files))
		for i, f := range files {
			fds[i] = int(f.Fd())
		}
		control = unix.UnixRights(fds...)
	}
	raw, err := s.conn.SyscallConn()
	if err != nil {
		return fmt.Errorf("%w: %w", errShimGone, err)
	}
	n := 0
	// The shim has read all requests before this one, so the socket has room for its start.
	failure := raw.Control(func(fd uintptr) { n, err = unix.SendmsgN(int(fd), b, control, nil, unix.MSG_NOSIGNAL) })
	if err = errors.Join(err, failure); err == nil && n < len(b) {
		_ = s.conn.SetWriteDeadline(time.Now().Add(shimTimeout))
		_, err = s.conn.Write(b[n:])
		_ = s.conn.SetWriteDeadline(time.Time{})
	}
	if err != nil {
		_ = s.conn.Close() // It may have a part of the request, so it must get no other.
		return fmt.Errorf("%w: %w", errShimGone, err)
	}
	return nil
}

// close ends a shim that has no tree, and reaps it. It may be called twice.
func (s *lastingShim) close() {
	if s.isGone {
		return
	}
	s.isGone = true
	_ = s.cmd.Process.Kill() // All that it would clean up is the business of this process, which is alive.
	_, _ = s.cmd.Wait(), s.conn.Close()
	s.leaf.Remove()
	tags.release(s.leafTag)
}

// releaseShim makes the shim of a idle, if a has one. The directory and the groups of a are removed.
func (g *Group) releaseShim(a *reservation) {
	s := a.keeper
	a.keeper = nil
	if s == nil {
		return
	}
	// The shim must forget the directory, because anyone can now create one with that name.
	isReusable := !s.isGone && (a.Tmp == "" || s.send(shim.Request{}) == nil)
	if !isReusable || !g.addIdleShim(s) {
		s.close()
	}
}

// addIdleShim keeps s for shimIdleTime. It reports false if the group is closed.
func (g *Group) addIdleShim(s *lastingShim) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		return false
	}
	g.idle = append(g.idle, s)
	if s.expiry != nil {
		s.expiry.Reset(shimIdleTime)
		return true
	}
	s.expiry = time.AfterFunc(shimIdleTime, func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		if i := slices.Index(g.idle, s); i >= 0 {
			g.idle = slices.Delete(g.idle, i, i+1)
			g.wg.Go(s.close) // Ends when the kernel has killed the shim.
		}
	})
	return true
}

// takeIdleShim returns an idle shim for trees with these rights and this view, or nil. It takes the latest, so that the shims
// that only a burst has needed expire. It ends those with an outdated view, which would otherwise pile up.
func (g *Group) takeIdleShim(rights *Restrictions, view viewKey) *lastingShim {
	g.mu.Lock()
	defer g.mu.Unlock()
	for i, s := range slices.Backward(g.idle) {
		if s.rights != rights {
			continue
		}
		g.idle = slices.Delete(g.idle, i, i+1)
		if s.view == view {
			return s
		}
		s.expiry.Stop()
		g.wg.Go(s.close) // Ends when the kernel has killed the shim.
	}
	return nil
}

// closeIdleShims ends the idle shims of a group that is closed.
func (g *Group) closeIdleShims() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, s := range g.idle {
		s.expiry.Stop()
		g.wg.Go(s.close) // Ends when the kernel has killed the shim.
	}
	g.idle = nil
}
