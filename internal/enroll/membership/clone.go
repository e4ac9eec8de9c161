package membership

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/link/webcore"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/internal/trust/provenance"
)

// This file makes a clone of a joined machine a machine of its own.

// These are in the directory of keys.
const (
	// originFile says where steadyFile was at the last start.
	originFile = "origin.json"
	// steadyFile is written only once, when the machine joins.
	steadyFile = "ca.crt"
)

// useCheckTimeout is how long the first start after a boot waits to hear whether its key is in use elsewhere.
const useCheckTimeout = 10 * time.Second

func (j *Joiner) keyFile(name string) string { return filepath.Join(enroll.KeysIn(j.dir), name) }

// separateClone replaces the key if that is a copy of another machine's. It does nothing if the machine has not joined,
// or cannot write to its keys.
func (j *Joiner) separateClone(ctx context.Context) error {
	if !j.isClone(ctx) {
		return nil
	}
	lock, err := j.lockKeys(ctx)
	if err != nil {
		return err
	}
	defer lock.Close() //nolint:errcheck // Nothing was written.
	m, err := enroll.OpenMember(j.dir)
	if err != nil || !j.isClone(ctx) { // Another node of this machine may have been faster.
		return enroll.Explain(err, enroll.Join)
	}
	if err := j.awaitOwnKey(ctx, m); err != nil {
		return enroll.Explain(fmt.Errorf("%s is a copy from another machine, and this clone gets no key of its own: %w", j.dir, err), enroll.Join)
	}
	j.saveOrigin()
	return nil
}

// isClone reports whether the keys have come from another machine. If it knows that they have not, it saves their origin,
// so that a later comparison is with the latest start.
func (j *Joiner) isClone(ctx context.Context) (isClone bool) {
	now, err := provenance.OriginOf(j.keyFile(steadyFile), j.cfg.Name)
	if err != nil {
		return false
	}
	var was provenance.Origin
	if text, _ := os.ReadFile(j.keyFile(originFile)); json.Unmarshal(text, &was) == nil {
		isClone = now.IsCloneOf(was)
		if !isClone && now.IsOtherBootThan(was) {
			if isClone, err = j.isKeyUsedElsewhere(ctx); err != nil {
				return false // The next start asks again.
			}
		}
	} else if now.IsNewerThan(j.keyFile(steadyFile)) { // No origin is saved.
		name := j.askName(ctx)
		if name == "" {
			return false // The next start asks again.
		}
		isClone = name != j.cfg.Name
	}
	if !isClone && j.hostDir == "" { // Otherwise the keys are those of another host with the same home.
		j.saveOrigin()
	}
	return isClone
}

// bootWithKey returns the id of this boot if the key is on a local disk, and otherwise "". A host that shares the home of
// another one must not make that one's reboot look like a clone.
func (j *Joiner) bootWithKey() string {
	o, err := provenance.OriginOf(j.keyFile(steadyFile), j.cfg.Name)
	if err != nil || !o.Provenance.IsLocal {
		return ""
	}
	return process.BootID()
}

// isKeyUsedElsewhere asks the servers whether another system runs with the key. Only that tells a reboot from a clone of
// the disk that has the same ids.
func (j *Joiner) isKeyUsedElsewhere(ctx context.Context) (bool, error) {
	m, err := enroll.OpenMember(j.dir)
	if err != nil {
		return false, err
	}
	ctx, stop := context.WithTimeout(ctx, useCheckTimeout)
	defer stop()
	return m.IsUsedElsewhere(ctx, process.BootID())
}

// askName returns the name under which the key has joined, or "" if no server says so.
func (j *Joiner) askName(ctx context.Context) string {
	m, err := enroll.OpenMember(j.dir)
	if err != nil || m.Refresh(ctx) != nil {
		return ""
	}
	return m.Standing().Name
}

// saveOrigin records that the keys are those of this machine.
func (j *Joiner) saveOrigin() {
	now, err := provenance.OriginOf(j.keyFile(steadyFile), j.cfg.Name)
	text, _ := json.Marshal(now) // All of its types can be encoded.
	if old, _ := os.ReadFile(j.keyFile(originFile)); err == nil && !bytes.Equal(old, text) {
		err = keys.Replace(j.keyFile(originFile), text)
	}
	if err != nil {
		// Log: The machine works, but may not be told from its clones. It must be able to write to its directory of keys.
		j.log.Warn("the origin of the keys is not saved", slog.String("error", err.Error()))
	}
}

// awaitOwnKey gets a key for a clone with its token, or with the copied key if it has no valid token. It waits for a
// server until the join timeout, because its node would otherwise pass for a part of the original.
func (j *Joiner) awaitOwnKey(ctx context.Context, m *enroll.Member) error {
	token, applicant := j.cfg.Token, enroll.NewApplicant(j.cfg.Name, nil)
	applicant.RemoveAfter = j.cfg.RemoveAfter
	if pin, _ := enroll.PinIn(token); token != "" && pin != m.Pin {
		return errors.New("the token is not from the cluster that it remembers")
	}
	for begun, hasWarned := time.Now(), false; ; {
		err := m.ReplaceCopiedKey(ctx, j.addrs, token, applicant)
		switch {
		case err == nil:
			// Log: The state directory is a copy from another machine. Without a valid `token`, the [clone](machines.md#clones)
			// depends on that one.
			j.log.Info("this clone has got a key of its own", slog.Bool("token", token != ""))
			return nil
		case token != "" && isBadToken(err):
			token = ""
			continue
		case !isAway(err) || time.Since(begun) >= j.timeout:
			return err
		case !hasWarned:
			hasWarned = true
			j.warnOfWait(m.Address(), err)
		}
		if err := sleep.For(ctx, serverPause); err != nil {
			return err
		}
	}
}

// isBadToken reports whether a server has refused a token, and not the machine.
func isBadToken(err error) bool {
	p, ok := errors.AsType[*webcore.Problem](err)
	return ok && p.Status == http.StatusUnauthorized && p.Code != enroll.CodeRemoved
}
