package drain

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"sync"
	"time"
)

const (
	extendInterval = 10 * time.Second // How often a stopping node asks systemd for more time.
	extendBy       = time.Minute      // How much time it asks for.
)

// A Systemd is the address of the socket on which systemd takes notifications; see sd_notify(3). It is empty if the
// process has none.
type Systemd string

// TakeSystemd returns the socket of this process. It removes it from the environment, so that jobs do not inherit it.
func TakeSystemd() Systemd {
	const variable = "NOTIFY_SOCKET"
	socket := os.Getenv(variable)
	_ = os.Unsetenv(variable) // It does not fail on systems that have systemd.
	return Systemd(socket)
}

// Extend keeps systemd from killing the stopping process until ctx is done. So the unit's TimeoutStopSec need not
// follow the node's settings, and systemd still kills a process that is frozen.
func (s Systemd) Extend(ctx context.Context) error {
	if s == "" {
		return nil
	}
	for ticks := time.Tick(extendInterval); ; {
		if err := s.notify(fmt.Sprint("EXTEND_TIMEOUT_USEC=", extendBy.Microseconds())); err != nil {
			return fmt.Errorf("ask systemd for time to stop: %w", err)
		}
		select {
		case <-ticks:
		case <-ctx.Done():
			return nil
		}
	}
}

// Hold keeps systemd from killing the node between the signal that ends ctx and the call of release.
func (s Systemd) Hold(ctx context.Context, log *slog.Logger) (release func()) {
	held, stop := context.WithCancel(context.WithoutCancel(ctx))
	var wg sync.WaitGroup
	wg.Go(func() {
		select {
		case <-held.Done():
		case <-ctx.Done():
			if err := s.Extend(held); err != nil {
				// Log: The node could not ask systemd for more time. Set `TimeoutStopSec` above `--drain-grace`.
				log.Warn("systemd may kill the node before it has drained", slog.String("error", err.Error()))
			}
		}
	})
	return func() { stop(); wg.Wait() }
}

func (s Systemd) notify(message string) error {
	conn, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: string(s)})
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	_ = conn.SetWriteDeadline(time.Now().Add(extendInterval)) // It fails only if conn is closed.
	_, err = conn.Write([]byte(message))
	return err
}
