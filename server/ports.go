package server

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync/atomic"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/address"
	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/enroll"
)

// portsFile is where Dir keeps the ports, at which the other servers look for this one after a restart.
const portsFile = "ports.json"

// Free ports come from below the ephemeral range. Otherwise any outgoing connection could take one during a restart.
const firstPort, portCount = 20_000, 10_000

// ports says where a server listens. A port that is zero has yet to be chosen.
type ports struct {
	Host    string `json:"host"`
	API     uint16 `json:"api"`
	Gateway uint16 `json:"gateway"`
	NATS    uint16 `json:"nats"`
	Route   uint16 `json:"nats_cluster"`
	Gossip  uint16 `json:"gossip"`
	Ring    uint16 `json:"ring"`
	Direct  uint16 `json:"direct"`
}

// loadPorts returns the ports of the last start in dir, as changed by listen.
func loadPorts(dir, listen string) (p ports, err error) {
	if listen == "" {
		p = ports{API: enroll.DefaultPort, NATS: 4222, Route: 6222, Gossip: 7946, Ring: 7947, Direct: 7949}
	}
	if err := p.read(dir); err != nil || listen == "" {
		return p, err
	}
	addr, err := net.ResolveTCPAddr("tcp", listen) // Gossip cannot listen at a name.
	if err != nil {
		return p, fmt.Errorf("%w: Listen is %q, want a host:port like :8400: %w", cluster.ErrMisuse, listen, err)
	}
	p.Host = ""
	if addr.IP != nil && !addr.IP.IsUnspecified() {
		p.Host = addr.IP.String()
	}
	p.API = cmp.Or(uint16(addr.Port), p.API)
	return p, nil
}

// read takes the ports that dir has kept, if any. dir may be empty.
func (p *ports) read(dir string) error {
	if dir == "" {
		return nil
	}
	path := filepath.Join(dir, portsFile)
	data, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w; give Dir a directory that you can write to", err)
	}
	if err == nil && json.Unmarshal(data, p) != nil {
		return fmt.Errorf("%s is not a JSON object with ports; correct it, or remove it and set Listen", path)
	}
	return nil
}

// blockSize is the number of ports that a server chooses at once: one for each part, and one that it holds until the
// parts listen. Other processes see by that port that the block is taken.
const blockSize = 8

// lastTried counts through the blocks from a random start, so that a process does not choose the ports of one of its
// servers that restarts.
var lastTried atomic.Uint32

// choose gives each part that has no port a free one. Call release when the parts listen.
func (p *ports) choose() (release func(), err error) {
	parts := []*uint16{&p.API, &p.Gateway, &p.NATS, &p.Route, &p.Gossip, &p.Ring, &p.Direct}
	parts = slices.DeleteFunc(parts, func(port *uint16) bool { return *port != 0 })
	if len(parts) == 0 {
		return func() {}, nil
	}
	lastTried.CompareAndSwap(0, rand.Uint32())
	for range 200 {
		first := uint16(firstPort + lastTried.Add(1)%(portCount/blockSize)*blockSize)
		if release, err = p.takeBlock(first); err != nil {
			continue
		}
		for i, port := range parts {
			*port = first + 1 + uint16(i)
		}
		return release, nil
	}
	return nil, fmt.Errorf("find a free port: %w; give Listen an address of this machine", err)
}

// takeBlock holds the port first until release, if it and the rest of its block are free for TCP and UDP.
func (p *ports) takeBlock(first uint16) (release func(), err error) {
	if first <= p.API && p.API < first+blockSize {
		return nil, fmt.Errorf("port %d is that of Listen", p.API)
	}
	held, err := net.ListenPacket("udp", p.at(first))
	if err != nil {
		return nil, err
	}
	release = func() { _ = held.Close() } // It carries no data, and a second Close does no harm.
	for port := first + 1; port < first+blockSize; port++ {
		if err := address.CheckFree(p.at(port), "tcp", "udp"); err != nil {
			release()
			return nil, err
		}
	}
	return release, nil
}

func (p *ports) at(port uint16) string { return net.JoinHostPort(p.Host, strconv.Itoa(int(port))) }

// save keeps p in dir. A full disk must not keep a server from starting, so a failure is only logged.
func (p *ports) save(dir string, log *slog.Logger) {
	data, err := json.MarshalIndent(p, "", "  ")
	if err == nil {
		err = statedir.ReplacePrivate(filepath.Join(dir, portsFile), append(data, '\n'))
	}
	if err != nil {
		// Log: An embedded server may have other ports after a restart. Make room on its disk.
		log.Warn("ports are not saved", slog.Any("error", err))
	}
}
