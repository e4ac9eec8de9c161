package program

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// Explain turns an error that was made for a command into one for a program. Its text has the hint, and names fields in
// place of flags. It matches the error of package cluster that stands for its exit code.
func Explain(err error) error {
	e, ok := errors.AsType[*usererr.Error](err)
	if !ok {
		return err
	}
	code := e.Code
	if errors.As(err, new(*fs.PathError)) { // No server has refused anything.
		code = usererr.Failed
	}
	if e.Hint != "" {
		err = fmt.Errorf("%w (%s)", err, e.Hint)
	}
	return usererr.ForProgram(&usererr.Error{Code: code, Err: renamedError{err}})
}

// nameFields replaces the flags in text with fields or variables. Those of a command that the text recommends stay.
func nameFields(text string) string {
	fields := strings.NewReplacer(
		"--state-dir", "Dir", "--advertise", "Advertise", "--join", "Join", "--token", "Token", "--database", "Database",
		"--peers", "Peers", "--voters", "Voters", "--name", "Name", "--realm", "Realm", "--direct", "Direct", "--max-message", "MaxMessage", "this command", "this program",
		"--max-runs", "$TANDEM_LIMITS_MAX_RUNS", "--max-queued", "$TANDEM_LIMITS_MAX_QUEUED",
		"--http-memory", "$TANDEM_LIMITS_HTTP_MEMORY", "--owner-runs", "$TANDEM_LIMITS_OWNER_RUNS",
		"--owner-requests", "$TANDEM_LIMITS_OWNER_REQUESTS", "--owner-memory", "$TANDEM_LIMITS_OWNER_MEMORY",
		"--run-output", "$TANDEM_LIMITS_RUN_OUTPUT", "--run-memory", "$TANDEM_LIMITS_RUN_MEMORY",
		"--run-log-size", "$TANDEM_LIMITS_RUN_LOG_SIZE", "--run-log-dir", "$TANDEM_RUN_LOG_DIR",
	)
	if at := strings.Index(text, ": tandem "); at >= 0 {
		return fields.Replace(text[:at]) + text[at:]
	}
	return fields.Replace(text)
}

// A renamedError names fields where its cause names flags.
type renamedError struct{ cause error }

// Error returns the changed text.
func (e renamedError) Error() string { return nameFields(e.cause.Error()) }

// Unwrap returns the cause.
func (e renamedError) Unwrap() error { return e.cause }
