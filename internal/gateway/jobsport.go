package gateway

import (
	"fmt"
	"net"
	"sync/atomic"

	"github.com/tandem-actors/tandem/internal/serve/web"
)

// A JobsPort is a port for [ForJobs]. A node can open it before that gateway exists, and tell a worker its URL.
type JobsPort struct {
	listener net.Listener
	isTaken  atomic.Bool // By a gateway, or by Close.
}

// OpenJobsPort listens on the loopback interface. The caller must close the port.
func OpenJobsPort() (*JobsPort, error) {
	l, err := web.Listen("127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("listen for the requests of jobs: %w", err)
	}
	return &JobsPort{listener: l}, nil
}

// URL returns the URL of the gateway at p.
func (p *JobsPort) URL() string { return "http://" + p.listener.Addr().String() }

// take reports whether the caller is the first to ask for the listener, and so must close it. p may be nil.
func (p *JobsPort) take() bool { return p != nil && !p.isTaken.Swap(true) }

// Close closes p, unless a gateway has taken it. It may be called twice.
func (p *JobsPort) Close() {
	if p.take() {
		_ = p.listener.Close() // It has accepted nothing.
	}
}
