package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/link/webcore"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// serverPause is the time between two tries to send a token.
const serverPause = time.Second

// A machine waits up to enrollTimeout while another of its commands uses a token, and looks every enrollPause.
const (
	enrollTimeout = 2 * time.Minute
	enrollPause   = 20 * time.Millisecond
)

// lockKeys keeps other commands of this machine from using a token, until the result is closed.
func (j *Joiner) lockKeys(ctx context.Context) (io.Closer, error) {
	dir, err := statedir.OpenOwn(j.dir)
	if err != nil {
		return nil, usererr.Errorf(usererr.Permission, "give --state-dir a directory that you can write to", "%w", err)
	}
	ctx, stop := context.WithTimeout(ctx, enrollTimeout)
	defer stop()
	for {
		lock, err := dir.File("enroll").Lock()
		if !errors.Is(err, statedir.ErrInUse) {
			return lock, err
		}
		if err := sleep.For(ctx, enrollPause); err != nil {
			return nil, fmt.Errorf("wait for another command that is joining a cluster in %s: %w", j.dir, err)
		}
	}
}

// becomeMember sets j.member from the keys in j.dir, or from the token.
func (j *Joiner) becomeMember(ctx context.Context) (err error) {
	if err := j.separateClone(ctx); err != nil {
		return err
	}
	if j.cfg.Token != "" {
		lock, err := j.lockKeys(ctx)
		if err != nil {
			return err
		}
		defer lock.Close() //nolint:errcheck // Nothing was written.
	}
	if j.member, err = enroll.OpenMember(j.dir); err != nil && !errors.Is(err, enroll.ErrNoState) {
		return usererr.ExplainKeys(err)
	}
	switch {
	case j.cfg.Token != "" && (j.member == nil || !j.member.HasUsed(j.cfg.Token)):
		// A key from an earlier token may still do.
		if err = j.enroll(ctx); j.member != nil && isAway(err) {
			err = j.findServers(ctx)
		}
	case j.member == nil:
		const hint = "on a server, this prints the command for this machine: tandem token join"
		return usererr.Errorf(usererr.Usage, hint, "this machine has not joined a cluster yet, so it needs a server and a token")
	default:
		if err = j.findServers(ctx); err == nil && j.cfg.Token != "" && j.member.Standing().IsUnknown {
			err = j.enroll(ctx)
		}
	}
	return enroll.Explain(err, enroll.Join)
}

// findServers updates the addresses that the machine remembers. If no server answers, the node waits for one of them.
func (j *Joiner) findServers(ctx context.Context) (err error) {
	if j.addrs == nil {
		err = j.member.Resume(ctx)
	} else {
		err = j.move(ctx, j.member)
	}
	switch {
	case errors.Is(err, enroll.ErrFalseServer):
		const hint = "check the address; if the server was set up anew, remove this machine's state directory, and join with a new token"
		return usererr.Errorf(usererr.Permission, hint, "the server is not of the cluster that this machine remembers in %s", j.dir)
	case errors.As(err, new(*webcore.Problem)) && !isAway(err) && j.addrs != nil, errors.Is(err, enroll.ErrSkew):
		return err
	case err != nil:
		j.warnOfWait(j.member.URLs(), err)
	}
	return nil
}

// move tells m the server that the user has named. If m knows others, that one gets only a part of the time.
func (j *Joiner) move(ctx context.Context, m *enroll.Member) error {
	if deadline, ok := ctx.Deadline(); ok && len(m.Servers) > 1 {
		limited, stop := context.WithTimeoutCause(ctx, time.Until(deadline)/3, enroll.ErrUnreachable)
		defer stop()
		return m.Move(limited, j.addrs)
	}
	return m.Move(ctx, j.addrs)
}

// enroll exchanges the token for a key.
func (j *Joiner) enroll(ctx context.Context) error {
	pin, err := enroll.RequirePin(j.cfg.Token, enroll.Join)
	switch {
	case err != nil:
		return err
	case j.member != nil && j.member.Pin != pin:
		const hint = "to leave that cluster, remove the directory; to be in both, give another --state-dir"
		return usererr.Errorf(usererr.Permission, hint, "the token is not from the cluster that this machine remembers in %s", j.dir)
	case j.addrs == nil && j.member == nil:
		return usererr.Errorf(usererr.Usage, j.cfg.UsageHint, "missing SERVER")
	case j.addrs == nil:
		j.addrs = []string{j.member.Address()}
	}
	clients := enroll.Clients(j.addrs, pin)
	applicant := enroll.NewApplicant(j.cfg.Name, j.member)
	applicant.RemoveAfter = j.cfg.RemoveAfter
	return j.awaitServer(ctx, func(ctx context.Context) (isFinal bool, err error) {
		server, err := enroll.Choose(ctx, clients)
		if err != nil {
			return false, err
		}
		server.Applicant = applicant
		return j.enrollAt(ctx, server)
	})
}

// enrollAt is one try of enroll. isFinal says that the server runs, so another try would end in the same way.
func (j *Joiner) enrollAt(ctx context.Context, server enroll.Client) (isFinal bool, err error) {
	info, err := server.AwaitInfo(ctx)
	if err != nil {
		return false, err
	}
	route, err := server.FindNATS(ctx, &info) // First, so that the cluster gets no machine that cannot reach it.
	if err != nil {                           // The node would wait for minutes at a port that a firewall closes.
		_, failure := server.Info(ctx)
		return !isAway(failure), err
	}
	grant, err := server.Enroll(ctx, enroll.Join, j.cfg.Token)
	if isAway(err) {
		if grant, route = server.JoinAnother(ctx, &info, j.cfg.Token); grant != nil {
			err = nil
		}
	}
	if err != nil {
		return false, err
	}
	isNew := j.member == nil
	j.member, err = enroll.SaveMember(j.dir, j.cfg.Token, grant, route)
	if err == nil && isNew {
		j.saveOrigin()
	}
	return true, err
}

// awaitServer calls try, which sends the token. A new machine repeats that while the server is away, until the join
// timeout. If nothing takes a connection, the address is probably wrong, so it fails at once unless ExpectsServer is set.
func (j *Joiner) awaitServer(ctx context.Context, try func(context.Context) (isFinal bool, err error)) error {
	var isReached atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{TLSHandshakeStart: func() { isReached.Store(true) }})
	begun := time.Now()
	for isFirst := true; ; isFirst = false {
		isFinal, err := try(ctx)
		isAddressTrusted := j.ExpectsServer || isReached.Load()
		mayWait := j.member == nil && isAddressTrusted && time.Since(begun) < j.timeout
		if isFinal || !isAway(err) || !mayWait {
			return err
		}
		if isFirst {
			j.warnOfWait(j.addrs[0], err)
		}
		if err := sleep.For(ctx, serverPause); err != nil {
			return err
		}
	}
}

// isAway reports whether err says that a server does not answer, is starting, or cannot serve.
func isAway(err error) bool {
	p, ok := errors.AsType[*webcore.Problem](err)
	isUnavailable := ok && p.Status == http.StatusServiceUnavailable
	return isUnavailable || errors.Is(err, enroll.ErrUnreachable) || enroll.IsServerFault(err)
}

func (j *Joiner) warnOfWait(url string, err error) {
	j.absence = err
	hint := "if it has a new address, " + cmp.Or(j.moveHint, "restart this machine's node with: tandem join SERVER")
	if p, ok := errors.AsType[*webcore.Problem](err); ok && p.Code != "" { // A proxy's own answer has no code.
		hint = "the server answers, and this machine tries again; if that lasts, run: tandem check"
	}
	// Log: No server answers at the start of `tandem join` or `tandem start`. Start one, or give its new address.
	j.log.Warn("waiting for a server", slog.String("url", url), slog.String("error", err.Error()), slog.String("hint", hint))
}
