package discovery

import (
	"context"
	"fmt"
	"net"
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/address"
	"github.com/tandem-actors/tandem/internal/base/release"
)

// OpenRingPort opens the node's port in the ring of all processes, which the caller must close. The node joins the
// ring in the background. If the ring is full, the node tells registrars the address instead, and they ping it there
// (rule 18). The Seeds of cfg are not used until the node is a member.
func (c *Client) OpenRingPort(cfg GossipConfig) (*RingPort, error) {
	find := func(ctx context.Context) []string {
		answer, _ := askRing(ctx, c.cfg.Bus, c.subjects, identity.UUID{}) // It is asked again.
		return inReach(cfg.Bind, answer.Addrs)
	}
	return openRingPort(RingConfig{
		GossipConfig: cfg, Realm: c.cfg.Realm, ID: c.cfg.Node.UUID, Name: c.cfg.Node.Name, Role: RoleNode, Logger: c.cfg.Logger, Find: find,
	}, func(ctx context.Context, addr string) (members []string, isFull bool) {
		// An application reserves room, which a node that no member can reach would never use.
		if address.IsLoopback(cfg.Bind) && len(find(ctx)) == 0 {
			return nil, false
		}
		answer, _ := askRing(ctx, c.cfg.Bus, c.subjects, c.cfg.Node.UUID) // It is asked again.
		if members = inReach(cfg.Bind, answer.Addrs); len(members) == 0 || !answer.IsFull {
			return members, false
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.guestAddr = addr
		c.enqueueHead("")
		return nil, true
	})
}

// inReach returns those of addrs that can also reach a process that listens at bind. If that is a
// loopback address, only addresses of this host can.
func inReach(bind string, addrs []string) []string {
	if !address.IsLoopback(bind) {
		return addrs
	}
	return slices.DeleteFunc(addrs, func(addr string) bool { return !address.IsLoopback(addr) })
}

// FindRing asks a registrar for addresses of members of the ring of all processes. It returns an error if no
// registrar is a member.
func FindRing(ctx context.Context, bus Bus, realm string) ([]string, error) {
	s, err := newSubjects(realm)
	if err != nil {
		return nil, fmt.Errorf("find membership: %w", err)
	}
	answer, err := askRing(ctx, bus, s, identity.UUID{})
	if err != nil {
		return nil, fmt.Errorf("find membership: %w", err)
	}
	return answer.Addrs, nil
}

// askRing asks a registrar for addresses of members. It also asks it to admit the applicant, unless that is zero. After
// an error, the answer is empty.
func askRing(ctx context.Context, bus Bus, s subjects, applicant identity.UUID) (none seedsMessage, err error) {
	ctx, stop := context.WithTimeout(ctx, queryWait)
	defer stop()
	data, err := bus.Request(ctx, s.Ring(), marshal(seedsMessage{Version: release.Protocol, Applicant: applicant}))
	if err != nil {
		return none, err
	}
	var answer seedsMessage
	if err := unmarshal(data, &answer); err != nil {
		return none, err
	}
	if answer.Version != release.Protocol || len(answer.Addrs) > maxSeeds {
		return none, fmt.Errorf("an answer of version %d with %d addresses", answer.Version, len(answer.Addrs))
	}
	// The caller will dial these addresses, so each must be a host and a port.
	for _, addr := range answer.Addrs {
		if _, _, err := net.SplitHostPort(addr); err != nil {
			return none, err
		}
	}
	return answer, nil
}
