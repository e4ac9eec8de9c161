package enroll

import (
	"errors"
	"net/http"

	"github.com/tandem-actors/tandem/internal/link/webcore"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// TokenHint says how to get a token of that kind.
func TokenHint(kind Kind) string {
	return map[Kind]string{
		Join:       "on a server, make a new one with: tandem token join",
		JoinServer: "on a server, make a new one with: tandem token server",
		Login:      "on a server, make a new one with: tandem token login NAME",
	}[kind]
}

// RequirePin returns the pin in a token of that kind, or a usage error.
func RequirePin(token string, kind Kind) (Pin, error) {
	pin, ok := PinIn(token)
	if !ok {
		return "", usererr.Errorf(usererr.Permission, "copy all of it; or "+TokenHint(kind), "the token is incomplete, or not a %s token", kind)
	}
	return pin, nil
}

// ParseServer returns each address of a server that text may mean, or a usage error.
func ParseServer(text string) ([]string, error) {
	addrs, err := ParseAddresses(text)
	if err != nil {
		return nil, usererr.Errorf(usererr.Usage, "give its name or address, like a.example, 10.0.0.1:8400 or https://example.com/tandem", "%w", err)
	}
	return addrs, nil
}

// Explain gives an exit code and a hint to err, which may be nil, from the use of a token of that kind.
func Explain(err error, kind Kind) error {
	if known := usererr.AboutKeys(err); known != nil {
		return known
	}
	const hintPort = "check that the server runs, that this is its address, and that its firewall opens this port"
	const hintServer = "only \"tandem server\" takes tokens, by default at port 8400; for a plain registrar, set up this machine as docs/deploy.md says"
	switch p, isProblem := errors.AsType[*webcore.Problem](err); {
	case isProblem && p.Status == http.StatusUnauthorized:
		return usererr.Errorf(usererr.Permission, TokenHint(kind), "%w", err)
	case isProblem:
		return usererr.Errorf(usererr.Failed, p.Hint, "%w", err)
	case errors.Is(err, ErrFalseServer):
		return usererr.Errorf(usererr.Permission, "the token was not sent; check the address, that the token is from this server, and that this machine trusts a proxy in front of it; "+hintServer, "%w", err)
	case errors.Is(err, ErrNoEnrolling):
		return usererr.Errorf(usererr.Failed, hintServer, "%w", err)
	case errors.Is(err, ErrSkew):
		return usererr.Errorf(usererr.Failed, hintClock, "%w", err)
	case errors.Is(err, ErrUnreachable):
		return usererr.Errorf(usererr.Unreachable, hintPort, "%w", err)
	}
	return err
}

const hintClock = "set the clock that is wrong, for example with: timedatectl set-ntp true"
