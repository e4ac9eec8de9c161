package enroll

import (
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/link/webcore"
	"github.com/tandem-actors/tandem/internal/trust/issuer"
	"github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/internal/trust/secret"
)

// The routes. Each of them checks its own credentials.
const (
	Path       = "/v1/cluster"    // GET returns an Info to anyone, and its Standing to a machine. The other routes are below it.
	pathEnroll = Path + "/enroll" // POST takes a request with a token, and returns a Grant.
	pathLedger = Path + "/ledger" // POST takes the Ledger of another server, and returns the merged one.
)

const (
	maxRequest = 4 << 10
	maxLedger  = 64 << 20 // Enough for maxTokens, and for 100,000 machines that were removed.
)

// An Info describes a cluster.
type Info struct {
	Time    time.Time `json:"time"`    // The server's clock.
	Servers []Server  `json:"servers"` // The one that answers comes first.
	Port    Port      `json:"port,omitempty"`
	// Advertised is the host:port of the API of the server itself, even behind a front.
	Advertised string `json:"advertised,omitempty"`
	// Authority is in PEM. A [Client] has matched it with the pin.
	Authority string `json:"authority,omitempty"`
	// Standing is what the server thinks of the password of the request.
	Standing Standing `json:"standing,omitzero"`
	// Backup is the id of the backup from which the server was restored, if any.
	Backup string `json:"backup,omitempty"`
	// Stamp changes with the list of servers; see [webcore.HeaderServers].
	Stamp string `json:"stamp,omitempty"`
	// IsFronted says that a [Client] has reached the server through a proxy with a certificate of its own.
	IsFronted bool `json:"-"`
}

// A Port says what else the port has that has sent an [Info].
type Port string

// The ports of a server.
const (
	PortAll     Port = "all"     // The API, with [PathGateway] and [PathNATS].
	PortAPI     Port = "api"     // Only the API.
	PortGateway Port = "gateway" // Only the gateway.
)

// A request asks for a [Grant].
type request struct {
	Kind Kind   `json:"kind"`
	Host string `json:"host"` // The name by which the client has reached the server.
	Applicant
}

// A Grant is what a token yields (E2).
type Grant struct {
	Info
	NodeKey      string  `json:"node_key,omitempty"`
	RegistrarKey string  `json:"registrar_key,omitempty"`
	AuthorityKey string  `json:"authority_key,omitempty"`
	Ledger       *Ledger `json:"ledger,omitempty"`
	// IsUsedElsewhere says that a node with the key of the request runs on another system.
	IsUsedElsewhere bool `json:"used_elsewhere,omitempty"`
	// Token is the login that the secret yields.
	Token string `json:"token,omitempty"`
}

// A Service answers the routes for a server. Until [Service.Announce], it asks clients to try again.
type Service struct {
	Backup string // See [Info].

	State *State
	Log   *slog.Logger
	Front string // The address of a load balancer before all servers, or "".
	// Name and Voters are the server's --name and --voters.
	Name   string
	Voters int
	// Secret lets its holders in without a token (E20). It may be empty.
	Secret secret.Set
	// HasDatabase says that the store is not the built-in one, so the secret yields no keys.
	HasDatabase bool
	// Knocks gets those of other clusters, while it has room. It may be nil.
	Knocks chan<- Knock

	self    atomic.Pointer[Server]
	ledger  atomic.Pointer[Ledger] // As it was a moment ago, so that a request without a token reads no file.
	refused atomic.Int64           // The second in which a refusal was last logged.
	expel   atomic.Pointer[func()] // See [Service.OnRemoval].

	checkUse         atomic.Pointer[UseCheck]
	mismatchLogged   atomic.Int64 // The start of the minute in which a process of another protocol was last logged.
	hasLoggedDissent atomic.Bool  // See [Service.CheckPeers].

	unsavedFlags *listFlags // What ApplyFlags could not write. It must be on disk before the server's id.
}

// Announce adds the server to the ledger, once all of its parts listen. If the disk is full at the first start
// after an upgrade, the server goes on with its entry that has no id, and [Service.Keep] adds the id later.
func (s *Service) Announce(self Server) error {
	failure := s.register(self)
	if failure == nil {
		return nil
	}
	self.ID = ""
	l, err := s.State.Ledger()
	isListed := slices.ContainsFunc(l.Servers, func(listed Server) bool {
		listed.Serial = self.Serial
		return listed == self
	})
	if err != nil || !isListed {
		return failure
	}
	s.ledger.Store(&l)
	s.self.Store(&self)
	return nil
}

// register gives self its id, and writes it to the state directory and the ledger.
func (s *Service) register(self Server) error {
	if s.unsavedFlags != nil {
		if err := s.State.saveFlags(*s.unsavedFlags); err != nil {
			return err
		}
		s.unsavedFlags = nil
	}
	self.ID = s.State.idFor(self.Name)
	if err := s.State.SaveSelf(self); err != nil {
		return err
	}
	l, err := s.State.update(func(l *Ledger) error {
		l.setServer(self)
		return nil
	})
	if err == nil {
		s.ledger.Store(&l)
		s.self.Store(&self)
	}
	return err
}

// Recent returns the ledger as it was a moment ago, which the caller must not modify.
func (s *Service) Recent() *Ledger {
	if l := s.ledger.Load(); l != nil {
		return l
	}
	return new(Ledger)
}

// At returns [Path] and the routes below it, for one port of the server.
func (s *Service) At(port Port) webcore.Mount {
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { s.serve(w, r, port) })
	return webcore.Mount{Path: Path, Handler: handler, CheckList: s.checkStamp}
}

func (s *Service) serve(w http.ResponseWriter, r *http.Request, port Port) {
	var answer any
	var err error
	switch route := r.Method + " " + r.URL.Path; {
	case route == "POST "+pathProof: // Also during the start, so that no copy takes this one for absent or empty.
		answer, err = prove(r, s.Secret, statement{Pin: s.State.Pin()})
	case route == "POST "+pathKnock:
		hear(r, s.State.Pin(), s.Knocks)
	case s.self.Load() == nil:
		err = errNotServing()
	case route == "GET "+Path:
		info := s.info(port)
		info.Standing = s.standingOf(bearer(r))
		answer = info
	case route == "POST "+pathEnroll:
		answer, err = s.enroll(r, port)
	case route == "POST "+pathSecret:
		answer, err = s.enrollBySecret(r, port)
	case route == "POST "+pathLedger:
		answer, err = s.share(r)
	default:
		err = webcore.Problemf(http.StatusNotFound, "not-found", "no such route")
	}
	if errors.Is(err, statedir.ErrInUse) { // As when many machines join at once. They try again.
		err = webcore.Problemf(http.StatusServiceUnavailable, "busy", "the server is busy with other changes of its tokens and machines").WithRetry(1)
	}
	if p, ok := errors.AsType[*webcore.Problem](err); ok {
		p.Write(w)
		return
	}
	if err != nil {
		// Log: The server cannot use its state directory. The error says why.
		s.Log.Error("request of a machine failed", slog.String("peer", r.RemoteAddr), slog.String("error", err.Error()))
		webcore.Problemf(http.StatusInternalServerError, codeState, "the server cannot use its state directory").WithHint("its log says why").Write(w)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(answer) // It fails only if the client has left.
}

func (s *Service) info(port Port) Info {
	self := *s.self.Load()
	stamp := s.Recent().stamp() // It comes first, so that a change in between makes the client ask again.
	return Info{Time: time.Now(), Servers: s.shown(self), Stamp: stamp, Advertised: self.At(self.API), Port: port, Authority: s.State.Authority(), Backup: s.Backup}
}

// enroll checks the token of r, and returns what it yields.
func (s *Service) enroll(r *http.Request, port Port) (*Grant, error) {
	var asked request
	if err := decode(r, maxRequest, &asked); err != nil {
		return nil, err
	}
	if asked.Kind == member {
		return s.enrollMember(r, port, &asked)
	}
	token := bearer(r)
	l, err := s.State.ledgerFor(r.Context(), token)
	if err != nil {
		return nil, err
	}
	if code, why := l.refusal(token, asked.Kind, time.Now()); code != "" {
		return nil, s.refuse(r, code, why)
	}
	if err := s.checkProtocol(r, asked.Kind); err != nil {
		return nil, err
	}
	if l.find(token).mayName() {
		if err := s.certify(asked.Host); err != nil {
			return nil, err
		}
	}
	if asked.Kind == Login {
		s.State.AwaitReload(r.Context()) // A command may just have made the token.
	}
	g := &Grant{Info: s.info(port)}
	switch asked.Kind {
	case Join:
		g.NodeKey, err = s.keyFor(r, asked.Applicant, l.find(token))
		g.Standing = s.standingOfKey(g.NodeKey)
	case JoinServer:
		err = s.State.addAllKeys(g)
	case Login, member:
	}
	if err != nil {
		return nil, err
	}
	// Log: The machine at `peer` has joined or logged in. `id` is that of `tandem token list`.
	s.Log.Info("token accepted", slog.String("peer", r.RemoteAddr), slog.String("kind", string(asked.Kind)), slog.String("id", hashOf(token)[:8]),
		slog.String("by", l.find(token).describe()))
	return g, nil
}

// addAllKeys gives g what a further server needs.
func (s *State) addAllKeys(g *Grant) (err error) {
	for name, field := range map[string]*string{keys.Node: &g.NodeKey, keys.Registrar: &g.RegistrarKey, caKeyFile: &g.AuthorityKey} {
		if *field, err = readFile(s.dir, name, asText); err != nil {
			return err
		}
	}
	l, err := s.Ledger()
	g.Ledger = &l
	return err
}

// certify returns when all ports of the server show a certificate for host (E6).
func (s *Service) certify(host string) error {
	if !issuer.IsHost(host) {
		return webcore.Problemf(http.StatusBadRequest, "host", "%.64q is neither the name nor the address of a machine", host)
	}
	if err := s.State.addName(host); err != nil {
		return err
	}
	isRenewed, err := s.State.Renew(s.self.Load().Host, time.Now())
	if err != nil {
		return err
	}
	if isRenewed {
		s.Log.Info("certificate renewed", slog.String("reason", "a client knows this server as "+host))
	}
	return nil
}

// share merges the ledger of another server with this one's.
func (s *Service) share(r *http.Request) (*Ledger, error) {
	if !isPassword(bearer(r), s.State.registrarKeys) {
		return nil, s.refuse(r, CodeUnknown, "the servers have different keys")
	}
	if err := s.checkProtocol(r, JoinServer); err != nil {
		return nil, err
	}
	// Otherwise the sender would believe that the other one has heard of a revocation.
	if to, self := r.URL.Query().Get("to"), s.self.Load().Name; to != "" && to != self {
		return nil, webcore.Problemf(http.StatusConflict, codeOtherServer, "the server at this address is %s", self)
	}
	var other Ledger
	if err := decode(r, maxLedger, &other); err != nil {
		return nil, err
	}
	l, err := s.State.merge(s.withoutListIfRemoved(other, r.URL.Query().Get("from")))
	if err == nil {
		s.ledger.Store(&l)
		s.expelRemoved() // Before the answer, on which the sender says that a machine is out.
	}
	return &l, err
}

// refuse returns the answer for a token that is not valid. It logs at most one refusal a second.
func (s *Service) refuse(r *http.Request, code, why string) error {
	if now := time.Now().Unix(); s.refused.Swap(now) != now {
		// Log: The machine's token is not valid, or it is a server with other keys. At most one refusal a second is
		// logged.
		s.Log.Warn("machine refused", slog.String("peer", r.RemoteAddr), slog.String("reason", why))
	}
	return webcore.Problemf(http.StatusUnauthorized, code, "%s", why)
}

func bearer(r *http.Request) string {
	return strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
}

// decode reads a body of JSON with up to limit bytes into v.
func decode(r *http.Request, limit int64, v any) error {
	if err := json.NewDecoder(http.MaxBytesReader(nil, r.Body, limit)).Decode(v); err != nil {
		return webcore.Problemf(http.StatusBadRequest, "body", "the body cannot be read: %v", err)
	}
	return nil
}
