package httpworker

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/worker"
)

const (
	// maxFailures is how many health checks in a row must fail before the server is given up.
	maxFailures = 3
	// minPoll and maxPoll bound the pause between two health checks while the server starts.
	minPoll, maxPoll = 5 * time.Millisecond, 250 * time.Millisecond
	// goneTimeout is how long a server may take to show that it is still there. A server whose signal handler
	// exits is silent while it cleans up, and drops the request only then.
	goneTimeout = 5 * time.Second
	// briefGoneTimeout replaces goneTimeout after an answer that looks complete.
	briefGoneTimeout = 100 * time.Millisecond
)

// errSilent is the failure of a health check that timed out.
var errSilent = errors.New("no answer")

// A health decides from the health checks and the jobs of a server whether the server has stopped working.
//
// A server with one thread cannot answer a check during a job. So a check that times out does not count while a
// job is running that began before the server fell silent. Later jobs are no excuse: with them, a hung server
// under load would never be found.
type health struct {
	lastJob  uint64   // Jobs are numbered in the order in which they began.
	running  []uint64 // In ascending order.
	failures int      // The failed checks in a row that count.
	isSilent bool     // The latest check timed out, and no job has had an answer since.
	busyUpTo uint64   // If isSilent: the latest job that began before the first of those timeouts.
}

func (h *health) begin() (job uint64) {
	h.lastJob++
	h.running = append(h.running, h.lastJob)
	return h.lastJob
}

func (h *health) end(job uint64) {
	h.running = slices.DeleteFunc(h.running, func(j uint64) bool { return j == job })
}

// noteActivity records that the server sent something for a job. That shows that it does not hang, so timed-out health
// checks are forgiven. A server that answers its checks with errors is not excused.
func (h *health) noteActivity() {
	if h.isSilent {
		h.isSilent, h.failures = false, 0
	}
}

// checked records the outcome err of a health check, and reports whether maxFailures checks in a row have failed. A
// timeout (errSilent) does not count while the server may merely be busy.
func (h *health) checked(err error) (isBroken bool) {
	wasSilent := h.isSilent
	h.isSilent = errors.Is(err, errSilent)
	if h.isSilent && !wasSilent {
		// Jobs are numbered in order. Later ones are no excuse, or a hung server under load would never be found.
		h.busyUpTo = h.lastJob
	}
	// A server with one thread cannot answer while it still runs a job from before the timeouts.
	mayBeBusy := h.isSilent && len(h.running) > 0 && h.running[0] <= h.busyUpTo
	if err == nil {
		h.failures = 0
	} else if !mayBeBusy {
		h.failures++
	}
	return h.failures >= maxFailures
}

// trackRunningJob records a job as running until end is called, so that health checks can tell a busy server from a
// hung one.
func (s *Server) trackRunningJob() (end func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	job := s.health.begin()
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.health.end(job)
	}
}

func (s *Server) isBusy() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.health.running) > 0
}

func (s *Server) noteActivity() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.health.noteActivity()
}

// AwaitReady waits until the program p passes a health check. It returns [io.EOF] if p exits first, and
// [ErrPortTaken] if another program has the port. If ctx is done, the error says what the server last did.
func (s *Server) AwaitReady(ctx context.Context, p Process) error {
	s.process = p
	last := errSilent
	for poll := minPoll; ; poll = min(poll*5/4, maxPoll) {
		err := s.check(ctx)
		if err == nil || errors.Is(err, ErrPortTaken) {
			return err
		}
		// A check that ctx interrupted says nothing about the server.
		if ctx.Err() == nil {
			last = err
		}
		select {
		case <-time.After(poll):
		case <-p.Done():
			// If the port is still in use, another program has it, which is probably why this one exited.
			if _, err := probe(s.addr.Port()); err != nil {
				return ErrPortTaken
			}
			return io.EOF
		case <-ctx.Done():
			if isDialError(last) {
				return fmt.Errorf("nothing listens on %v; the server must take its port from $%s, in its command or its environment", s.addr, EnvPort)
			}
			return fmt.Errorf("its health check %v fails: %w", s.healthRoute(), last)
		}
	}
}

// watch checks the health of the server until it has stopped working or ctx is done, and returns why.
//
// A server that fails its checks but does not hang is only retired while it has jobs, so that they can finish.
func (s *Server) watch(ctx context.Context, conn *worker.Conn) error {
	for isRetired := false; pause(ctx, s.cfg.HealthInterval); {
		err := s.check(ctx)
		// Another program listens on the server's port and would get its requests, so give up at once.
		if errors.Is(err, ErrPortTaken) {
			return err
		}
		s.mu.Lock()
		isBroken := s.health.checked(err)
		s.mu.Unlock()
		if !isBroken {
			continue
		}
		err = fmt.Errorf("its health check %v failed %d times in a row: %w", s.healthRoute(), maxFailures, err)
		// Give up at once if no job runs, or if the check timed out, so that the server hangs.
		if !s.isBusy() || errors.Is(err, errSilent) {
			return err
		}
		// Tell the pool once to send no more jobs. The server still answers, so its running jobs may end well.
		if !isRetired {
			isRetired = true
			// The write fails only if the pool has hung up.
			_ = conn.Write(&worker.Frame{Kind: worker.KindRetire, Reason: err.Error()})
		}
	}
	return ctx.Err()
}

// healthRoute returns the request of a health check: a GET of the configured path, or of /health.
func (s *Server) healthRoute() route {
	r := route{method: http.MethodGet}
	r.target.Path = "/health"
	if s.cfg.Health != "" {
		r.target, _ = parsePath(s.cfg.Health) // Check has accepted it.
	}
	return r
}

// isTaken reports whether another program listens on the port of the server.
func (s *Server) isTaken() bool { return !s.cfg.AnyListener && s.process.OutsiderListens(s.addr) }

// check runs one health check, and returns nil if the server is healthy. It returns [ErrPortTaken] if another program
// listens on the server's port.
func (s *Server) check(ctx context.Context) error {
	if s.isTaken() { // Another program must not get the request, whose headers may hold a secret.
		return ErrPortTaken
	}
	resp, body, err := s.askHealth(ctx, s.cfg.HealthInterval)
	switch {
	case err != nil:
		return err
	case s.isTaken(): // The other program may have begun to listen since the first look.
		return ErrPortTaken
	case resp.StatusCode/100 == 2:
		return nil
	// No health path is configured, and the server may lack the default one. Any answer but a real server error will
	// do.
	case s.cfg.Health == "" && (resp.StatusCode < 500 || resp.StatusCode == http.StatusNotImplemented):
		return nil
	}
	return fmt.Errorf("the server answered %s: %.200q", statusOf(resp), messageOf(body))
}

// goneTimeoutAfter returns how long to spend on checking that the server did not crash in the middle of result. A JSON
// object or array shows its own end, so the check is brief: a busy or slow server must not hold up such a result.
func goneTimeoutAfter(result any) time.Duration {
	if v, _ := result.(json.RawMessage); bytes.IndexAny(v, "{[") == 0 {
		return briefGoneTimeout
	}
	return goneTimeout
}

// isGone reports whether the server refuses or drops a health request. A timeout (errSilent) does not count, because
// the server may be busy. A connection alone would prove nothing, because the kernel closes the sockets of a dying
// process one after the other.
func (s *Server) isGone(ctx context.Context, timeout time.Duration) bool {
	_, _, err := s.askHealth(ctx, timeout)
	return err != nil && !errors.Is(err, errSilent)
}

// askHealth sends the request of a health check. It returns the response, whose Body is closed, and the start
// of that body.
func (s *Server) askHealth(ctx context.Context, timeout time.Duration) (*http.Response, []byte, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	resp, err := s.transport.RoundTrip(s.request(ctx, s.healthRoute(), nil))
	if err != nil && ctx.Err() != nil {
		return nil, nil, fmt.Errorf("%w within %v", errSilent, timeout)
	} else if err != nil {
		return nil, nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	body, _ := io.ReadAll(io.LimitReader(resp.Body, maxErrorBody)) // The status decides.
	return resp, body, nil
}
