package runner

import (
	"context"
	"crypto/x509"
	"errors"
	"log/slog"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/transport"
)

// startPause is the pause between two starts of a node.
const startPause = time.Second

// awaitServer repeats start while the connection to a server breaks, or its certificate is not valid by this machine's
// clock, until ctx is done. After a power failure, either side may start with a wrong clock, and a server renews its
// certificate when its clock is set. A node of other registrars fails at once.
func (m *Member) awaitServer(ctx context.Context, log *slog.Logger, start func() (*cluster.Node, error)) (*cluster.Node, error) {
	for hasWarned := false; ; {
		n, err := start()
		invalid, isInvalid := errors.AsType[x509.CertificateInvalidError](err)
		isExpired := isInvalid && invalid.Reason == x509.Expired
		if m.serverURLs == "" || !isExpired && !errors.Is(err, transport.ErrDisconnected) {
			return n, err
		}
		if isExpired && !hasWarned {
			hasWarned = true
			// Log: The server's certificate is not valid at this machine's time. Set the clock that is wrong, and the
			// machine joins.
			log.Warn("waiting for the clocks to agree", slog.String("error", err.Error()))
		}
		if sleep.For(ctx, startPause) != nil {
			return nil, err
		}
	}
}
