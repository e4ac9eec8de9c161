package staying

import (
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/transport"
)

// A ServerConfig says where a server listens to nodes.
type ServerConfig struct {
	Bus     transport.Bus
	Realm   string
	Name    string     // It tells servers apart.
	Servers func() int // Returns of how many servers a majority is needed.
	Logger  *slog.Logger
}

// A Server knows which nodes need one server.
type Server struct {
	cfg   ServerConfig
	inbox string
	stop  []func()

	mu         sync.Mutex      // Guards what follows.
	needs      map[string]need // By the subject of the node.
	pruned     time.Time
	noticed    time.Time // When the last notice came.
	isStopping bool
	runOn      map[string]time.Time // When each other server has last answered the roll call.
}

// A need is the last notice of a node.
type need struct {
	deadline time.Time // The end of its grace.
	expires  time.Time // When it no longer counts.
}

// Serve listens until [Server.Close].
func Serve(cfg ServerConfig) (*Server, error) {
	s := &Server{
		cfg: cfg, inbox: transport.InboxPrefix + identity.New().String() + ".staying",
		needs: make(map[string]need), runOn: make(map[string]time.Time),
	}
	for subject, receive := range map[string]func(_, _ string, _ []byte){
		noticeSubject(cfg.Realm, "*"): s.receiveNotice, rollSubject(cfg.Realm): s.answerRoll, s.inbox: s.receiveAnswer,
	} {
		stop, err := cfg.Bus.Subscribe(subject, "", receive)
		if err != nil {
			s.Close()
			return nil, fmt.Errorf("listen to nodes that stop: %w", err)
		}
		s.stop = append(s.stop, stop)
	}
	return s, nil
}

// Close ends the listening.
func (s *Server) Close() {
	for _, stop := range s.stop {
		stop()
	}
}

// Stay returns when the server may stop, or abort is closed.
func (s *Server) Stay(abort <-chan struct{}) {
	mayLinger := s.beginStop()
	begun := time.Now()
	var called, deadline time.Time
	for isLogged := false; ; {
		nodes, latest := s.needed()
		others, isMajority := s.running()
		waited := time.Since(begun)
		if waited < linger && latest.After(deadline) {
			deadline = latest
		}
		isNeeded := nodes > 0 && time.Now().Before(deadline)
		mayHaveOthers := others > 0 || waited < answerTimeout
		lingers := mayLinger && waited < linger && mayHaveOthers
		if isMajority || !isNeeded && !lingers {
			return
		}
		if time.Since(called) >= noticeInterval {
			called = time.Now()
			s.callRoll()
		}
		if isNeeded && waited >= noticeInterval && !isLogged {
			isLogged = true
			// Log: The server waits for `nodes` that are stopping, for their grace at most. A second signal ends the wait.
			s.cfg.Logger.Info("the server stays for nodes that still save", slog.Int("nodes", nodes))
		}
		select {
		case <-abort:
			return
		case <-time.After(poll):
		}
	}
}

// beginStop ends the answers to other servers, and reports whether rule 5 applies.
func (s *Server) beginStop() (mayLinger bool) {
	servers := s.cfg.Servers()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isStopping = true
	return servers > 2 && time.Since(s.noticed) < maxSilence
}

// needed returns how many nodes need the servers now, and when the last of their graces ends.
func (s *Server) needed() (nodes int, deadline time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.prune()
	for _, n := range s.needs {
		if n.deadline.After(deadline) {
			deadline = n.deadline
		}
	}
	return len(s.needs), deadline
}

// prune forgets the needs that no longer count. s.mu is held.
func (s *Server) prune() {
	s.pruned = time.Now()
	maps.DeleteFunc(s.needs, func(_ string, n need) bool { return !n.expires.After(s.pruned) })
}

// running returns how many other servers run on, and whether they are a majority.
func (s *Server) running() (others int, isMajority bool) {
	servers := s.cfg.Servers()
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.runOn, func(_ string, at time.Time) bool { return time.Since(at) > noticeInterval+answerTimeout })
	return len(s.runOn), 2*len(s.runOn) > servers
}

func (s *Server) callRoll() {
	_ = s.cfg.Bus.Publish(rollSubject(s.cfg.Realm), s.inbox, nil) // It is repeated.
}

func (s *Server) answerRoll(_, reply string, _ []byte) {
	s.mu.Lock()
	isStopping := s.isStopping
	s.mu.Unlock()
	if !isStopping && reply != "" {
		_ = s.cfg.Bus.Publish(reply, "", []byte(s.cfg.Name)) // The question is repeated.
	}
}

func (s *Server) receiveAnswer(_, _ string, name []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(name) > 0 { // An empty answer is the broker's.
		s.runOn[string(name)] = time.Now()
	}
}

func (s *Server) receiveNotice(subject, _ string, data []byte) {
	var n notice
	if cbor.Unmarshal(data, &n) != nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	s.noticed = now
	s.needs[subject] = need{deadline: now.Add(n.Left), expires: now.Add(min(n.Left, maxSilence))}
	if now.Sub(s.pruned) > maxSilence {
		s.prune()
	}
}
