package cli

import (
	"cmp"
	"crypto/tls"
	"errors"
	"io/fs"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/tandem-actors/tandem/internal/base/usertext"
	"github.com/tandem-actors/tandem/internal/link/webcore"
	"github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/internal/user/logins"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// These environment variables provide the defaults of the flags below.
const (
	envKeys        = "TANDEM_KEYS"
	envCredentials = "TANDEM_NATS_CREDS"
	envToken       = "TANDEM_TOKEN_FILE"
	envTokenText   = "TANDEM_TOKEN"
)

// AddKeys adds a flag for the directory with the cluster's keys.
func AddKeys(flags *pflag.FlagSet, dir *string) {
	flags.StringVar(dir, "keys", usertext.Env(envKeys), "directory with the cluster's keys, see \"tandem keys\"; also $"+envKeys+" (default: none)")
}

// AddCredentials adds a flag for the credentials of an external NATS server.
func AddCredentials(flags *pflag.FlagSet, file *string) {
	flags.StringVar(file, "nats-creds", usertext.Env(envCredentials), "credentials file for a NATS that is not the cluster's own; also $"+envCredentials+" (default: none)")
}

// A Bearer holds the flags that say which token a client sends to HTTP servers, and which
// certificates it trusts.
type Bearer struct {
	keys  *string
	file  string
	flags *pflag.FlagSet // nil if there are none

	savedToken, savedCA string             // See FallBack.
	gateways            []string           // See FailOverTo.
	preferred           string             // See Prefer.
	equipped            failoverClient     // The last client that has got the gateways, or nil.
	acceptsAnyName      bool               // See AcceptAnyName.
	stamp               *webcore.ListStamp // See Watch.
}

// A tokenFile is the value of --token-file. It lets [BearerOf] find its Bearer.
type tokenFile struct{ *Bearer }

// Set implements [pflag.Value].
func (f tokenFile) Set(path string) error {
	f.file = path
	return nil
}

func (f tokenFile) String() string { return f.file }

// Type implements [pflag.Value].
func (tokenFile) Type() string { return "string" }

// BearerOf returns the Bearer of cmd, or nil if it has none.
func BearerOf(cmd *cobra.Command) *Bearer {
	if f := cmd.Flags().Lookup("token-file"); f != nil {
		value, _ := f.Value.(tokenFile)
		return value.Bearer
	}
	return nil
}

// IsSaved reports whether b has the token or the authority of a saved cluster.
func (b *Bearer) IsSaved() bool { return b.savedToken != "" || b.savedCA != "" }

// FallBack sets the token and the authority, in PEM, that b uses if no flag or variable has one. Both may be empty.
func (b *Bearer) FallBack(token, authority string) {
	b.savedToken = token
	b.savedCA = authority
	if b.keys == nil {
		b.keys = new(string)
	}
}

// FailOverTo sets further gateways for a client that can fail over. They apply only with the authority of
// [Bearer.FallBack], so that its token goes to no server that another authority has signed.
func (b *Bearer) FailOverTo(gateways []string) { b.gateways = gateways }

// Watch makes the clients of b notice when the servers are no longer those with that stamp. It applies only with the
// authority of [Bearer.FallBack].
func (b *Bearer) Watch(stamp string) {
	b.stamp = new(webcore.ListStamp)
	b.stamp.Set(stamp)
}

// HaveServersChanged reports whether a client has noticed that. b may be nil.
func (b *Bearer) HaveServersChanged() bool { return b != nil && b.stamp.TakeChange() }

// A failoverClient can use further gateways.
type failoverClient interface {
	FailOverTo(gateways []string)
	Prefer(gateway string)
	Preferred() string
}

// Prefer sets which of the further gateways a client tries first. It may be empty.
func (b *Bearer) Prefer(gateway string) { b.preferred = gateway }

// Preferred returns the further gateway with which the command's client has stayed, or "".
func (b *Bearer) Preferred() string {
	if b.equipped == nil {
		return b.preferred
	}
	return b.equipped.Preferred()
}

// AcceptAnyName sets whether the authority of [Bearer.FallBack] signs only the servers of one cluster, so that their host
// names are not verified. It never applies to another authority.
func (b *Bearer) AcceptAnyName(accepts bool) { b.acceptsAnyName = accepts }

// A Client is an HTTP client that can send a token and verify server certificates.
type Client interface {
	Authorize(token string)
	Trust(cfg *tls.Config)
	Hosts() []string // The names or addresses of its servers.
}

// Equip configures c with the token and the certificate authorities in dir.
func Equip(c Client, dir string) error { return (&Bearer{keys: &dir}).Equip(c) }

// HasOwnAuthority reports whether the keys are those of a cluster whose servers have TLS by themselves.
func (b *Bearer) HasOwnAuthority() bool { return keys.OwnAuthority(*b.keys) != nil }

// Equip configures c with the token and the certificate authorities that the flags select. Without any, it trusts
// the one whose pin the token has, and those of the system.
func (b *Bearer) Equip(c Client) error {
	token, err := b.token()
	if err != nil {
		return err
	}
	encrypted, err := keys.OpenClientTLS(*b.keys)
	if err != nil {
		return usererr.ExplainKeys(err)
	}
	token = cmp.Or(token, b.savedToken)
	trust := encrypted.Client()
	switch pin, hasPin := keys.PinIn(token); {
	case trust != nil:
		trust.NextProtos = encrypted.Protocols()
	case b.savedCA != "":
		if trust, err = logins.TrustOnly(b.savedCA, b.acceptsAnyName); err != nil {
			return err
		}
		if watcher, ok := c.(interface{ WatchServers(s *webcore.ListStamp) }); ok {
			watcher.WatchServers(b.stamp)
		}
		if gateway, ok := c.(failoverClient); ok {
			gateway.FailOverTo(b.gateways)
			gateway.Prefer(b.preferred)
			b.equipped = gateway
		}
	case hasPin:
		trust = logins.TrustPinned(pin, c.Hosts(), nil)
	}
	c.Authorize(token)
	c.Trust(trust)
	return nil
}

// AddToken adds the flags --keys and --token-file to cmd.
func AddToken(cmd *cobra.Command) *Bearer {
	dir := new(string)
	AddKeys(cmd.Flags(), dir)
	return AddTokenFile(cmd, dir)
}

// AddTokenFile adds --token-file to a command that already has the flag of [AddKeys].
func AddTokenFile(cmd *cobra.Command, dir *string) *Bearer {
	b := &Bearer{keys: dir, flags: cmd.Flags(), file: usertext.Env(envToken)}
	cmd.Flags().Var(tokenFile{b}, "token-file", "file with a token for HTTP; also $"+envToken+", or the token itself in $"+envTokenText+" (default: the file tokens of --keys)")
	return b
}

// token returns the token to send, or "" if there is none.
func (b *Bearer) token() (string, error) {
	if token := usertext.Env(envTokenText); token != "" && b.flags != nil && !b.flags.Changed("token-file") {
		if strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }) {
			return "", Errorf(Permission, "set it to the token alone, like alice~…; a file goes into $"+envToken, "$%s is not a token", envTokenText)
		}
		return token, nil
	}
	if b.file != "" {
		token, err := keys.ReadToken(b.file)
		if errors.Is(err, fs.ErrNotExist) {
			return "", Errorf(Permission, "give --token-file or $"+envToken+" a file that holds a token, or --keys the cluster's directory of keys", "%w", err)
		}
		return token, usererr.ExplainKeys(err)
	}
	if *b.keys == "" {
		return "", nil
	}
	token, err := keys.TokenOf(*b.keys)
	// A directory without tokens is not an error, because the servers may not require one.
	if _, missing := os.Stat(*b.keys); missing == nil && errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return token, usererr.ExplainKeys(err)
}
