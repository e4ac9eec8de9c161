package transport

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/tandem-actors/tandem/internal/base/address"
	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/link/fitness"
)

const (
	// stepTimeout bounds each step of a move: the search for a server, a connection to it, a question.
	stepTimeout = 4 * time.Second
	// maxSearchPause is the longest pause between searches. Without a majority, all nodes search in vain.
	maxSearchPause = 8 * time.Second
	// warningTime is how long a warning counts. A server repeats it in each round.
	warningTime = 2 * fitness.Round
	// evidencePause is how often a bus tells the server that it has left that another one works.
	evidencePause = 3 * fitness.Round

	// One address may lead to several brokers. It is dialed so often to reach any other broker, or a certain one.
	triesForOther   = 4
	triesForCertain = 12
)

// A mover takes a bus from a server that cannot serve to one that works. Package fitness has the rules.
//
//  1. While its server sends warnings, the bus asks the servers at all known addresses, on connections of their own.
//  2. If one works, the bus connects to it, and only then ends its old connection. Otherwise it stays.
//  3. For as long as the old server has trouble, the bus tells it that another one works.
//
// Brokers are told apart by the ID in their greeting, because all may have one address.
type mover struct {
	bus      *NATS
	realm    fitness.Realm
	warnedAt atomic.Pointer[time.Time] // when the broker of the bus has last warned; nil after a move
	wake     chan struct{}
}

// A brokerAddr is one of the brokers at a URL.
type brokerAddr struct{ url, id string }

// startMover moves the bus as its policy says, until stopMover is called.
func (n *NATS) startMover() error {
	if !n.policy.Moves {
		return nil
	}
	m := &mover{bus: n, realm: n.policy.Realm, wake: make(chan struct{}, 1)}
	_, err := n.subscribe(m.realm.Warnings(rand.N(fitness.Groups)), "", func(warning *nats.Msg) {
		if string(warning.Data) == n.conn.Load().ConnectedServerId() {
			m.warnedAt.Store(new(time.Now()))
			chans.Signal(m.wake)
		}
	})
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { m.run(ctx) })
	n.stopMover = func() { stop(); running.Wait() }
	return nil
}

func (m *mover) isWarned() bool {
	at := m.warnedAt.Load()
	return at != nil && time.Since(*at) < warningTime
}

func (m *mover) run(ctx context.Context) {
	for {
		select {
		case <-m.wake:
			m.leave(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// leave tries to move for as long as warnings arrive. After a move, it sends the evidence.
func (m *mover) leave(ctx context.Context) {
	// The pauses are random, because all clients of a broker are warned at once.
	for pause := leaveJitter; sleep.For(ctx, pause/2+rand.N(pause/2)) == nil && m.isWarned(); pause = min(2*pause, maxSearchPause) {
		nc := m.bus.conn.Load()
		from := brokerAddr{nc.ConnectedUrl(), nc.ConnectedServerId()}
		if to, isFound := m.search(ctx, from); isFound && m.move(ctx, from, to) {
			m.sendEvidence(ctx, from, to)
			return
		}
	}
}

// search returns the first broker other than from whose server says that it works.
func (m *mover) search(ctx context.Context, from brokerAddr) (to brokerAddr, ok bool) {
	ctx, stop := context.WithTimeout(ctx, stepTimeout)
	defer stop()
	found := make(chan brokerAddr, 1)
	var asking sync.WaitGroup
	for _, addr := range m.bus.brokers.all() {
		asking.Go(func() {
			probe := m.logIn(ctx, addr, triesForOther, func(id string) bool { return id != from.id })
			if probe == nil {
				return
			}
			defer probe.Close() //nolint:errcheck // Nothing waits to be sent.
			if id := probe.conn.Load().ConnectedServerId(); m.ask(ctx, probe, id, "") == fitness.Works {
				chans.TrySend(found, brokerAddr{addr, id})
				stop()
			}
		})
	}
	asking.Wait()
	close(found)
	to, ok = <-found
	return to, ok
}

// move makes the bus reconnect to the broker to. It reports false if it has not, as when the warnings have ended.
func (m *mover) move(ctx context.Context, from, to brokerAddr) bool {
	n := m.bus
	if sleep.For(ctx, n.announceMove()) != nil {
		return false
	}
	ctx, stop := context.WithTimeout(ctx, stepTimeout)
	defer stop()
	conn := dialBroker(ctx, to.url, triesForCertain, func(id string) bool { return id == to.id })
	if conn == nil {
		return false
	}
	nc := n.conn.Load()
	if !m.isWarned() || nc.ConnectedServerId() != from.id {
		_ = conn.Close() // Nothing was sent.
		return false
	}
	// A broker that is cut off no longer advertises the others, so nats.go may have forgotten them.
	if !slices.Contains(nc.Servers(), address.Strip(to.url)) {
		_ = nc.SetServerPool(n.brokers.all()) // If the bus ends up at the same broker, it is warned again.
	}
	n.redialer.prefer(conn)
	m.warnedAt.Store(nil)
	err := nc.ForceReconnect()
	// Log: The server of this process [cannot serve](machines.md#when-a-server-cannot-serve), and its log says why. No
	// work is lost.
	n.log.Info("moving to a server that works", slog.String("from", address.Hide(from.url)), slog.String("to", address.Hide(to.url)))
	return err == nil
}

// sendEvidence tells the server that the bus has left whether the new one works. It returns when the old one has no more
// trouble or is silent, or the new one warns. It keeps one connection, because a load balancer will make no new ones.
func (m *mover) sendEvidence(ctx context.Context, left, to brokerAddr) {
	dialing, stop := context.WithTimeout(ctx, stepTimeout)
	defer stop()
	probe := m.logIn(dialing, left.url, triesForCertain, func(id string) bool { return id == left.id })
	if probe == nil {
		return
	}
	defer probe.Close() //nolint:errcheck // Nothing waits to be sent.
	for question := fitness.OtherWorks; m.ask(ctx, probe, left.id, question) == fitness.HasTrouble; {
		if sleep.For(ctx, evidencePause) != nil || m.isWarned() {
			return
		}
		question = ""
		if m.ask(ctx, m.bus, to.id, "") == fitness.Works {
			question = fitness.OtherWorks
		}
	}
}

// ask returns the answer of the server with the broker id, or "". It asks only while bus is connected to that broker,
// because an answer by way of another one would say nothing about the connection to it.
func (m *mover) ask(ctx context.Context, bus *NATS, id, question string) string {
	if id == "" || id != bus.conn.Load().ConnectedServerId() {
		return ""
	}
	ctx, stop := context.WithTimeout(ctx, stepTimeout)
	defer stop()
	answer, _ := bus.Request(ctx, m.realm.Questions(id), []byte(question)) // It is empty after an error.
	return string(answer)
}

// logIn returns a bus that stays with a broker that [dialBroker] finds, or nil.
func (m *mover) logIn(ctx context.Context, addr string, tries int, wants func(id string) bool) *NATS {
	conn := dialBroker(ctx, addr, tries, wants)
	if conn == nil {
		return nil
	}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	// Registrars take the end of a connection with the name of the bus for a sign of death.
	probe, err := m.bus.dialFixed(addr, "probe by "+m.bus.cfg.Name, openedDialer{conn})
	if err != nil {
		_ = conn.Close() // It may be closed already.
	}
	return probe
}

// An openedDialer gives nats.go a connection that is open already.
type openedDialer struct{ conn net.Conn }

// Dial implements [nats.CustomDialer].
func (d openedDialer) Dial(string, string) (net.Conn, error) { return d.conn, nil }

// dialBroker dials the URL addr up to tries times, until wants accepts the ID of the broker. It returns that connection
// with its greeting unread, or nil.
func dialBroker(ctx context.Context, addr string, tries int, wants func(id string) bool) net.Conn {
	u, err := url.Parse(addr)
	if err != nil {
		return nil
	}
	hosts, err := net.DefaultResolver.LookupHost(ctx, u.Hostname())
	if err != nil || len(hosts) == 0 {
		return nil
	}
	first := rand.N(len(hosts))
	for try := range tries {
		conn, err := dialer().DialContext(ctx, "tcp", net.JoinHostPort(hosts[(first+try)%len(hosts)], u.Port()))
		if err != nil {
			continue
		}
		if id, read := readBrokerID(ctx, conn); id != "" && wants(id) {
			return &peekedConn{conn, read}
		}
		_ = conn.Close() // Nothing was sent.
	}
	return nil
}

// readBrokerID returns the ID in the greeting of a broker, or "", and all bytes that it has read.
func readBrokerID(ctx context.Context, conn net.Conn) (id string, read []byte) {
	ctx, stop := context.WithTimeout(ctx, loginTimeout)
	defer stop()
	keep := context.AfterFunc(ctx, func() { _ = conn.Close() })
	var all bytes.Buffer
	line, err := bufio.NewReader(io.TeeReader(io.LimitReader(conn, maxGreeting), &all)).ReadBytes('\n')
	var info struct {
		ID string `json:"server_id"`
	}
	if !keep() || err != nil || json.Unmarshal(bytes.TrimPrefix(line, []byte("INFO")), &info) != nil {
		return "", nil
	}
	return info.ID, all.Bytes()
}
