package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// exitCodes returns the text of `help exit-codes`.
func exitCodes() string {
	var b strings.Builder
	b.WriteString("Every command exits with one of these codes. The word is the \"code\" of\nan error that is printed with -o json.\n\n")
	b.WriteString(usererr.CodeTable())
	b.WriteString("\n\"tandem exec\" exits with the exit status of the program that it has run. If it\nfails itself, it prints an error, and exits with a code of this list or with\nthat of --error-code.\n")
	return b.String()
}

// silent is an error that the command has already reported.
type silent struct{ code Code }

// Error names the code.
func (s *silent) Error() string { return "exit " + s.code.String() }

// Silent returns an error that exits with code and prints nothing, for commands whose output already reports the
// failure. It returns nil if code is [OK].
func Silent(code Code) error {
	if code == OK {
		return nil
	}
	return &silent{code}
}

// HintUnreachable returns the hint for a cluster that does not answer.
func HintUnreachable() string {
	return IfTandem("see what is wrong with: tandem check; or check --realm", "is a registrar running there? start one with: tandem registrar start; or check --realm")
}

// explain converts err to an *Error. If err wraps none, the exit code is derived from its cause.
func explain(err error) *Error {
	if e, ok := errors.AsType[*Error](err); ok {
		return &Error{Code: e.Code, Err: err, Hint: e.Hint}
	}
	code, hint := Failed, ""
	switch {
	case errors.Is(err, fault.ErrUnreachable):
		code, hint = Unreachable, HintUnreachable()
	case errors.Is(err, fault.ErrNotFound):
		code = NotFound
	case errors.Is(err, context.DeadlineExceeded):
		code = Timeout
	case errors.Is(err, fs.ErrPermission):
		code = Permission
	}
	return &Error{Code: code, Err: err, Hint: hint}
}

// CodeOf returns the exit code of a command that fails with err.
func CodeOf(err error) Code { return explain(err).Code }

// WithCode returns err with another exit code.
func WithCode(code Code, err error) error {
	e := explain(err)
	e.Code = code
	return e
}

// WithHint returns err with one more hint.
func WithHint(err error, hint string) error {
	e := explain(err)
	if e.Hint != "" {
		hint = e.Hint + "; " + hint
	}
	e.Hint = hint
	return e
}

func oneLine(text string) string {
	return strings.Join(strings.Fields(strings.Map(Printable, text)), " ")
}

// printError writes e for people, or for programs if asJSON is set.
func printError(w io.Writer, e *Error, asJSON bool) {
	// An error may quote a token that was typed in the wrong place, and standard error may be a log.
	message := keys.HideTokens(oneLine(e.Error()))
	hint, link := keys.HideTokens(oneLine(Named(hintOf(e)))), linkOf(e.Err)
	if !asJSON {
		fmt.Fprintln(w, "error:", actorname.InText(message))
		if hint != "" {
			fmt.Fprintln(w, "  hint:", hint)
		}
		if link != "" {
			fmt.Fprint(w, "  ", LinkLine(link))
		}
		return
	}
	var body struct {
		Error struct {
			Code    string `json:"code"`
			Message string `json:"message"`
			Hint    string `json:"hint,omitempty"`
			Link    string `json:"link,omitempty"`
		} `json:"error"`
	}
	body.Error.Code = e.Code.String()
	body.Error.Message = message
	body.Error.Hint = hint
	body.Error.Link = link
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	_ = enc.Encode(body) // There is nowhere left to report to.
}
