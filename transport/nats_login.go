package transport

import (
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/usertext"
)

// A Login proves to the brokers of a cluster who connects. Its methods may be called at the same
// time.
type Login interface {
	// UUID is the uuid of the node or registrar. It is the fingerprint of a key that only this process has,
	// so a broker can restrict each connection to its own subjects without a list of nodes. Answers for this
	// connection arrive on subjects that begin with _INBOX and the uuid. No other node can subscribe to them.
	UUID() identity.UUID
	// Statement is the text that the signature proves.
	Statement() string
	// Sign signs the challenge of a broker. The challenge is empty if the broker asks for no proof.
	// If Sign returns an error, the attempt to connect ends.
	Sign(nonce []byte) ([]byte, error)
}

// ErrRefused means that a broker rejects this process: its keys or credentials are missing or
// wrong.
var ErrRefused = errors.New("the broker refuses this process")

// ErrCredentials means that the file of [DialConfig.Credentials] cannot be read.
var ErrCredentials = errors.New("no credentials")

// InboxPrefix begins the subjects on which a node with a [Login] gets answers. The node's uuid
// follows.
const InboxPrefix = "_INBOX."

// credentials appends the options for TLS and authentication. A credentials file or a user in the URL takes
// precedence over a Login, because it means that the broker is not one of the cluster's own.
func (c DialConfig) credentials(options ...nats.Option) []nats.Option {
	if c.TLS != nil {
		options = append(options, nats.Secure(c.TLS))
	}
	switch {
	case c.Credentials != "":
		return append(options, credentialsIn(c.Credentials))
	case c.Login == nil || c.hasUser():
		return options
	}
	return append(options,
		nats.CustomInboxPrefix(InboxPrefix+c.Login.UUID().String()),
		nats.TokenHandler(c.Login.Statement),
		// nats.go signs the nonce only if there is a JWT. Embedded brokers ignore this placeholder.
		nats.UserJWT(func() (string, error) { return "none", nil }, func(nonce []byte) ([]byte, error) {
			signature, err := c.Login.Sign(nonce)
			if err != nil {
				return nil, newSignError(err)
			}
			return signature, nil
		}),
	)
}

// credentialsIn logs in with the file at path, which it reads again for each connection. The option of nats.go for a file
// takes no UTF-16.
func credentialsIn(path string) nats.Option {
	path = os.ExpandEnv(path) // As the tools of NATS do.
	if home, err := os.UserHomeDir(); err == nil && strings.HasPrefix(path, "~") {
		path = filepath.Join(home, path[1:])
	}
	read := func() (o nats.Options, err error) {
		data, err := os.ReadFile(path)
		if err == nil {
			err = nats.UserCredentialBytes([]byte(usertext.Decode(data)))(&o)
		}
		return o, err
	}
	return nats.UserJWT(func() (string, error) {
		o, err := read()
		if err != nil {
			return "", err
		}
		return o.UserJWT()
	}, func(nonce []byte) ([]byte, error) {
		o, err := read()
		if err != nil {
			return nil, err
		}
		return o.SignatureCB(nonce)
	})
}

// hasUser reports whether the URL names a user.
func (c DialConfig) hasUser() bool {
	for one := range strings.SplitSeq(c.URL, ",") {
		if u, err := parseAddress(one); err == nil && u.User != nil {
			return true
		}
	}
	return false
}

// explainRefusal adds to err what the user should check when a broker rejects this process.
func (c DialConfig) explainRefusal(err error) error {
	_, isUnknownAuthority := errors.AsType[x509.UnknownAuthorityError](err)
	switch {
	case !isFinal(err) || isSignError(err): // It is no rejection, or the Login has already said why.
		return err
	case isFileError(err):
		return fmt.Errorf("%w: %w", ErrCredentials, err)
	case isUnknownAuthority && c.Login == nil:
		return fmt.Errorf("%w (this process was given no keys, whose directory also has the cluster's authority)", err)
	case !errors.Is(err, nats.ErrAuthorization): // For example, a bad certificate or expired credentials.
		return fmt.Errorf("%w (check address and credentials)", err)
	case c.Login == nil && c.Credentials == "" && !c.hasUser():
		return fmt.Errorf("%w: %w (this process was given no keys or credentials)", ErrRefused, err)
	}
	return fmt.Errorf("%w: %w (the keys or credentials of this process are not those of the cluster)", ErrRefused, err)
}

// refusedWait is the pause between attempts to connect after a rejection. Faster attempts would only be
// rejected again.
const refusedWait = 2 * time.Second

// nextReconnectDelay is called by nats.go after it has tried every broker in its pool. It refreshes the pool,
// and returns how long to wait before the next attempt. Attempts are numbered from 1.
//
// The first attempts come soon even after a rejection, because a broker that has dropped a key disconnects
// the clients that used it, but accepts their next key. If the broker still rejects this process, that is
// logged once and attempts slow down. They never stop, since new keys may be on their way.
func (n *NATS) nextReconnectDelay(attempt int) time.Duration {
	lost := n.lost.Load()
	if isBack := n.redialer.endRound(); lost != nil && !isBack {
		n.refreshServerPool(lost, attempt)
	}
	if lost != nil && (attempt > 2 || n.isFlapping.Load()) {
		if err := lost.LastError(); isFinal(err) || settingOf(err) != "" {
			n.reportRefusal(withSettingHint(err))
			return refusedWait + rand.N(refusedWait/4) // The jitter keeps clients from returning all at once.
		}
	}
	if n.isFlapping.Load() {
		return refusedWait + rand.N(refusedWait/4)
	}
	return reconnectDelay(attempt)
}

// reportRefusal makes err the reason why the bus is down and logs it, unless it is the reason already.
func (n *NATS) reportRefusal(err error) {
	err = fmt.Errorf("%w: %w", ErrDisconnected, n.cfg.explainRefusal(err))
	n.mu.Lock()
	isNew := n.down == nil || n.down.Error() != err.Error()
	n.mu.Unlock()
	if isNew && !n.closing.Load() {
		n.setDown(err)
		// Log: The keys, credentials or certificates are wrong, or the server has reached a limit. The error says
		// which.
		n.log.Error("broker rejects this process; it keeps trying", slog.Any("error", err))
	}
}
