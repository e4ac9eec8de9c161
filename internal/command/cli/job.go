package cli

import (
	"errors"
	"os"

	"github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/transport"
)

// This file explains the errors of a command that a job runs.

const hintHidden = "this is a job, and a node hides its keys and tokens from its jobs; name the actors that the job calls in the setting calls of its pool, " +
	"or give the pool a TANDEM_TOKEN in env, or TANDEM_KEYS or TANDEM_NATS_CREDS"

// isJob reports whether a pool has started this process, or one of its ancestors.
func isJob() bool { return os.Getenv("TANDEM_WORKER_SLOT") != "" }

// HintNoToken returns hint, which is for a refused token, or the real cause if this is a job that has been given none.
func HintNoToken(hint string) string {
	if isJob() && os.Getenv(envTokenText)+os.Getenv(envToken)+os.Getenv("TANDEM_JOB_TOKEN") == "" {
		return hintHidden
	}
	return hint
}

// hintOf returns the hint of e, or the real cause if that is a file which is hidden from this job. Depending on the way of
// hiding, such a file is missing, closed or a device.
func hintOf(e *Error) string {
	if !isJob() {
		return e.Hint
	}
	if about, ok := errors.AsType[*keys.Error](e); ok && !isReadable(about.Path) || errors.Is(e, transport.ErrCredentials) {
		return hintHidden
	}
	return e.Hint
}

// isReadable reports whether path is a directory or a plain file that this process can open.
func isReadable(path string) bool {
	if info, err := os.Stat(path); err != nil || !info.IsDir() && !info.Mode().IsRegular() {
		return false
	}
	f, err := os.Open(path)
	return err == nil && f.Close() == nil
}
