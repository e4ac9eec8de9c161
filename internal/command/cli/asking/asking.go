// Package asking holds the code shared by commands that query registrars: the flags for addresses and the timeout,
// and the exit codes and hints for failed requests.
package asking

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/base/usertext"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// DefaultAddr is where commands look for a registrar if nothing names one.
const DefaultAddr = "http://127.0.0.1:8400"

// AddrVar is the environment variable with the addresses of registrars.
const AddrVar = "REGISTRAR_ADDR"

// AddFlags adds the flags --registrar and --timeout to cmd, and those of [cli.AddToken]. standard is the default of
// --timeout.
func AddFlags(cmd *cobra.Command, addrs *[]string, timeout *time.Duration, standard time.Duration) *cli.Bearer {
	AddAddress(cmd, addrs, timeout, standard)
	return cli.AddToken(cmd)
}

// AddAddress adds --registrar and --timeout to a command that already has the flags for tokens.
func AddAddress(cmd *cobra.Command, addrs *[]string, timeout *time.Duration, standard time.Duration) {
	cmd.Flags().StringSliceVar(addrs, "registrar", strings.Split(cmp.Or(usertext.Env(AddrVar), DefaultAddr), ","),
		"URLs of registrars, tried in turn; also $REGISTRAR_ADDR")
	cli.HideLogin(cmd, "registrar")
	cmd.Flags().DurationVar(timeout, "timeout", standard, "how long to wait for an answer")
}

// Resolve returns addrs, or the default address with https if the keys of bearer give the registrar TLS.
func Resolve(addrs []string, bearer *cli.Bearer) []string {
	if slices.Equal(addrs, []string{DefaultAddr}) && bearer.HasOwnAuthority() {
		return []string{strings.Replace(DefaultAddr, "http:", "https:", 1)}
	}
	return addrs
}

// Client returns a client for the registrars at addrs, or a usage error if a flag is invalid.
func Client(addrs []string, timeout time.Duration, bearer *cli.Bearer) (*httpapi.Client, error) {
	if timeout <= 0 {
		return nil, cli.Errorf(cli.Usage, "give a duration, like 500ms or 10s", "--timeout %v: not positive", timeout)
	}
	c, err := httpapi.NewClient(Resolve(addrs, bearer)...)
	if err != nil {
		return nil, cli.Errorf(cli.Usage, "give --registrar or $REGISTRAR_ADDR a URL like "+DefaultAddr, "%w", err)
	}
	return c, bearer.Equip(c)
}

// HintNoAnswer returns the hint for registrars that do not answer. For a saved cluster, package tandem finds this text
// in the hint of an error, and replaces it with advice about the server.
func HintNoAnswer() string {
	return cli.IfTandem("check that the cluster runs", "start one with: tandem registrar start") + "; or say where it is with --registrar or $REGISTRAR_ADDR"
}

// Explain gives errors of a client an exit code and a hint.
func Explain(err error) error {
	if e, ok := errors.AsType[*httpapi.UnreachableError](err); ok {
		if untrusted := usererr.AboutKeys(e); untrusted != nil {
			return untrusted
		}
		return &cli.Error{Code: cli.Unreachable, Err: e, Hint: HintNoAnswer()}
	}
	if e, ok := errors.AsType[*httpapi.StatusError](err); ok {
		code, what := codeAndHint(e)
		return &cli.Error{Code: code, Err: e, Hint: what}
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return &cli.Error{Code: cli.Timeout, Err: err, Hint: "is it overloaded? a longer --timeout waits longer"}
	}
	return err
}

// ExplainServer adds an exit code and a hint to the error of a request that only the registrar of a server answers.
func ExplainServer(err error) error {
	e, ok := errors.AsType[*httpapi.StatusError](err)
	if !ok {
		return Explain(err)
	}
	switch {
	case e.Type == "urn:tandem:no-server":
		return cli.Errorf(cli.Failed, "list the nodes with: tandem nodes; for a cluster that machines can join, use tandem server; with your own keys, make a token with: tandem keys token", "%w", e)
	case e.Type == "urn:tandem:scope":
		return cli.Errorf(cli.Permission, "log in with a token from: tandem token login NAME --scope admin", "%w", e)
	case e.Type == "urn:tandem:has-clones":
		return cli.Errorf(cli.Failed, "if you know them all, add --clones keep; if the key may be stolen, add --clones remove", "%w", e)
	case e.Status == http.StatusNotFound && e.Type != "urn:tandem:not-found":
		return cli.Errorf(cli.Failed, "give --registrar or $REGISTRAR_ADDR the address of a server alone, without a path", "%w", e)
	case e.Status == http.StatusUnprocessableEntity:
		return cli.Errorf(cli.Usage, "", "%w", e)
	}
	return Explain(err)
}

// codeAndHint returns the exit code and the hint for an HTTP error status.
func codeAndHint(e *httpapi.StatusError) (code cli.Code, what string) {
	const version = "is it of this version? tandem version says which one this is"
	const path = "give --registrar or $REGISTRAR_ADDR the address alone, like " + DefaultAddr
	switch e.Status {
	case http.StatusUnauthorized, http.StatusForbidden:
		if e.Type == "urn:tandem:token" || e.Type == "urn:tandem:scope" {
			return cli.Permission, cli.HintNoToken("give --keys or $TANDEM_KEYS the cluster's directory of keys, or --token-file a token for that")
		}
		if e.Type == "urn:tandem:other-user" {
			return cli.Permission, "start a local cluster of your own, or have its user start it with --allow-other-users"
		}
		if strings.HasPrefix(e.Type, "urn:tandem:") {
			return cli.Permission, "run this on the host of the registrar, with --registrar " + DefaultAddr
		}
		return cli.Permission, "a proxy may ask for credentials; registrars do not: give --registrar its own address"
	case http.StatusNotFound:
		if e.Type == "urn:tandem:not-found" {
			return cli.NotFound, "see what there is with: tandem actors --state all; or: tandem nodes"
		}
		return cli.Usage, path
	case http.StatusConflict:
		return cli.Failed, "nothing was changed; --force does it all the same, but a live node is back within a moment"
	case http.StatusBadRequest, http.StatusUnprocessableEntity:
		return cli.Usage, version
	case http.StatusServiceUnavailable:
		return cli.Failed, "try again in some seconds, or ask another one with --registrar"
	default:
		return cli.Failed, "its log may say more"
	}
}

// ForCluster returns a function like [cli.Named] for a hint that ends with a command of registrar. It adds the flags with
// which cmd has chosen its cluster, so that the command can be pasted. It leaves out URLs with a login.
func ForCluster(cmd *cobra.Command) func(hint string) string {
	var words []string
	for _, name := range []string{"use", "registrar", "keys", "token-file"} {
		if !cmd.Flags().Changed(name) {
			continue
		}
		text := cmd.Flag(name).Value.String()
		if list, err := cmd.Flags().GetStringSlice(name); err == nil {
			text = strings.Join(list, ",")
		}
		if name != "registrar" || !strings.Contains(text, "@") {
			words = append(words, "--"+name, text)
		}
	}
	return func(hint string) string { return strings.TrimSpace(cli.Named(hint) + " " + cli.Quote(words...)) }
}
