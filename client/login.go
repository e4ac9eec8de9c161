package client

import (
	"cmp"
	"crypto/tls"
	"errors"
	"io/fs"
	"net"
	"os"
	"strings"

	"github.com/tandem-actors/tandem/internal/base/usertext"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/internal/user/logins"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

const (
	keysVar   = "TANDEM_KEYS"
	hintToken = "make a token with: tandem token login"
)

// findLogin returns the cluster and the token that cfg and the environment name.
func findLogin(cfg Config) (login logins.Cluster, err error) {
	if job, ok := jobLogin(cfg); ok {
		return job, nil
	}
	token, err := findToken(cfg)
	if err != nil {
		return login, err
	}
	if url := usertext.Clean(cmp.Or(cfg.URL, os.Getenv("TANDEM_GATEWAY"))); url != "" {
		return logins.Cluster{Gateway: completeURL(url, token), Token: token}, nil
	}
	if login, err = savedLogin(); err != nil {
		return login, err
	}
	if token == "" && login.Token != "" && os.Getenv(grant.EnvNoLogin) != "" {
		return login, usererr.Errorf(usererr.Permission, "give its pool a TANDEM_TOKEN in env", "a job does not act with a login that is saved on its machine")
	}
	login.Token = cmp.Or(token, usertext.Clean(login.Token))
	return login, nil
}

// jobLogin returns the gateway and the token of the job that runs this process, unless another login is named.
func jobLogin(cfg Config) (_ logins.Cluster, ok bool) {
	job := logins.Cluster{Gateway: os.Getenv(grant.EnvGateway), Token: os.Getenv(grant.EnvToken)}
	other := cfg.URL + cfg.Token
	if use := usertext.Env("TANDEM_USE"); use != "job" {
		other += use + usertext.Env("TANDEM_GATEWAY") + os.Getenv("TANDEM_TOKEN") + usertext.Env("TANDEM_TOKEN_FILE")
	}
	return job, job.Gateway != "" && job.Token != "" && other == ""
}

// findToken returns the token of cfg or of the environment, or "".
func findToken(cfg Config) (token string, err error) {
	token = usertext.Clean(cmp.Or(cfg.Token, os.Getenv("TANDEM_TOKEN")))
	switch file, dir := usertext.Env("TANDEM_TOKEN_FILE"), usertext.Env(keysVar); {
	case strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }):
		err = errors.New("it has a space or another character that no token has")
	case token == "" && file != "":
		token, err = keys.ReadToken(file)
	case token == "" && dir != "":
		if token, err = keys.TokenOf(dir); errors.Is(err, fs.ErrNotExist) { // The gateway may need none.
			return "", nil
		}
	}
	if err != nil {
		return "", usererr.Errorf(usererr.Permission, hintToken, "the token: %w", err)
	}
	return token, nil
}

// completeURL reads a bare HOST or HOST:PORT as "tandem login" does, if there is a token. That must not travel in plain
// text unless the URL says so.
func completeURL(url, token string) string {
	if token == "" || strings.Contains(url, "://") {
		return url
	}
	if _, _, err := net.SplitHostPort(url); err != nil && !strings.Contains(url, "/") {
		url = net.JoinHostPort(strings.Trim(url, "[]"), "8400")
	}
	return "https://" + url
}

// savedLogin returns the cluster that $TANDEM_USE names, or else the local one, or else the current one.
func savedLogin() (login logins.Cluster, err error) {
	const hint = "set Config.URL or $TANDEM_GATEWAY"
	if usertext.Env("TANDEM_CLUSTER") != "" { // What is saved may be another cluster.
		return login, usererr.Errorf(usererr.Unreachable, hint, "$TANDEM_CLUSTER names a cluster for nodes, but a client needs a URL")
	}
	name := usertext.Env("TANDEM_USE")
	if name == "" || name == logins.LocalName {
		if local, ok, err := logins.RunningLocal(); ok || err != nil {
			return local.Cluster, err
		}
	}
	all, err := logins.Load()
	if err != nil {
		return login, err
	}
	if usertext.Env(keysVar) == "" { // The token in the keys must not go to a cluster that the user has not named.
		name = cmp.Or(name, all.Current)
	}
	if name == "" || name == logins.LocalName {
		return login, usererr.Errorf(usererr.Unreachable, hint+"; or run tandem local or tandem login", "no cluster was found")
	}
	if login, err = all.Find(name); err != nil {
		return login, err
	}
	return login, login.Check(name)
}

// trustFor returns how to verify the servers of login at hosts, or nil for the authorities of the system.
func trustFor(login *logins.Cluster, hosts []string) (*tls.Config, error) {
	if login.CA != "" {
		return logins.TrustOnly(login.CA, login.AnyName)
	}
	if pin, hasPin := keys.PinIn(login.Token); hasPin {
		return logins.TrustPinned(pin, hosts, nil), nil
	}
	files, err := keys.OpenClientTLS(usertext.Env(keysVar))
	if err != nil {
		return nil, usererr.ExplainKeys(err)
	}
	trust := files.Client()
	if trust != nil {
		trust.NextProtos = files.Protocols()
	}
	return trust, nil
}
