package discovery

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/tandem-actors/tandem/discovery/internal/wire"
)

// FindRing asks a registrar for addresses of members of the ring of all processes. It returns an error if no
// registrar is a member.
func FindRing(ctx context.Context, bus Bus, realm string) ([]string, error) {
	s, err := wire.NewSubjects(realm)
	if err != nil {
		return nil, fmt.Errorf("find membership: %w", err)
	}
	ctx, stop := context.WithTimeout(ctx, queryWait)
	defer stop()
	data, err := bus.Request(ctx, s.Ring(), wire.Marshal(wire.SeedsMessage{Version: wire.Version}))
	if err != nil {
		return nil, fmt.Errorf("find membership: %w", err)
	}
	var answer wire.SeedsMessage
	if err := wire.Unmarshal(data, &answer); err != nil {
		return nil, fmt.Errorf("find membership: %w", err)
	}
	if !wire.CanRead(answer.Version) || len(answer.Addrs) > wire.MaxSeeds {
		return nil, fmt.Errorf("find membership: an answer of version %d with %d addresses", answer.Version, len(answer.Addrs))
	}
	// The caller will dial these addresses, so each must be a host and a port.
	var errs []error
	for _, addr := range answer.Addrs {
		_, _, err := net.SplitHostPort(addr)
		errs = append(errs, err)
	}
	return answer.Addrs, errors.Join(errs...)
}
