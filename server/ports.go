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
	"strconv"
	"sync/atomic"

	"github.com/tandem-actors/tandem/cluster"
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
	path := filepath.Join(dir, portsFile)
	data, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return p, fmt.Errorf("%w; give Dir a directory that you can write to", err)
	}
	if err == nil && json.Unmarshal(data, &p) != nil {
		return p, fmt.Errorf("%s is not a JSON object with ports; correct it, or remove it and set Listen", path)
	}
	if listen == "" {
		return p, nil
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

// choose gives each part that has no port a free one.
func (p *ports) choose() (err error) {
	for _, port := range []*uint16{&p.API, &p.Gateway, &p.NATS, &p.Route, &p.Gossip, &p.Ring, &p.Direct} {
		if *port != 0 {
			continue
		}
		if *port, err = p.findFree(); err != nil {
			return fmt.Errorf("find a free port: %w; give Listen an address of this machine", err)
		}
	}
	return nil
}

// lastTried counts through the range from a random start, so that the servers of a process never choose the same port.
var lastTried atomic.Uint32

// findFree returns a port that is free for TCP and UDP.
func (p *ports) findFree() (port uint16, err error) {
	lastTried.CompareAndSwap(0, rand.Uint32())
	for range 200 {
		port = uint16(firstPort + lastTried.Add(1)%portCount)
		if err = checkFree(p.at(port)); err == nil && port != p.API {
			break
		}
	}
	return port, err
}

func checkFree(addr string) error {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	c, err := net.ListenPacket("udp", addr)
	if err == nil {
		err = c.Close()
	}
	return errors.Join(err, l.Close())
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
