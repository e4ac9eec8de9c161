package grant

import (
	"cmp"
	"context"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/namespace"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/link/hedge"
	"github.com/tandem-actors/tandem/internal/protocol/calls"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// This file has both ends of the question whether a token is still valid. An answer has nothing but a [keys.Standing].

const (
	askTimeout = time.Second            // How long a node waits for the registrars, and for a gateway.
	askSlow    = 250 * time.Millisecond // After this time, it asks all registrars.
	// maxAnswers is how many questions a registrar answers at once.
	maxAnswers = 8

	// service is the name under which a gateway answers for its own file of tokens.
	service     = "tokens"
	askStanding = cluster.Func[[]byte, []byte](calls.StandingEndpoint)
)

// A question asks for the standing of a token.
type question struct {
	Prefix     [8]byte `cbor:"1,keyasint"`
	NeedsLabel bool    `cbor:"2,keyasint,omitempty"`
	OnlyValid  bool    `cbor:"3,keyasint,omitempty"` // For any other standing, there is no answer.
}

func subject(realm string) string {
	return namespace.Of(cmp.Or(realm, identity.DefaultRealm)) + "api.token"
}

// answer returns the encoded status of the token that request asks about: Unsure if there are no tokens, or the request
// is malformed. With OnlyValid, any status but Valid yields nil, which means no reply. Such a question goes to all
// registrars and the first reply wins, so only those that accept the token may reply.
func answer(tokens *keys.TokenSet, request []byte) []byte {
	var q question
	if tokens == nil || queue.Unmarshal(request, &q) != nil {
		return []byte{byte(keys.Unsure)}
	}
	s := tokens.StandingOf(keys.Ref{Prefix: q.Prefix, NeedsLabel: q.NeedsLabel})
	if q.OnlyValid && s != keys.Valid {
		return nil
	}
	return []byte{byte(s)}
}

// parseStanding decodes a reply about a token's status. A failed request or an unknown reply counts as Unsure. A valid
// reply is one byte, and Missing is the highest status.
func parseStanding(data []byte, err error) keys.Standing {
	if err != nil || len(data) != 1 || keys.Standing(data[0]) > keys.Missing {
		return keys.Unsure
	}
	return keys.Standing(data[0])
}

// Serve makes a registrar answer for its tokens, which may be nil, until bus closes.
func Serve(bus hedge.Bus, realm string, tokens *keys.TokenSet) error {
	_, err := hedge.Serve(bus, subject(realm), maxAnswers, func(request []byte) []byte { return answer(tokens, request) })
	return err
}

// Provide makes the gateway of n answer for its tokens, until n closes.
func Provide(n *cluster.Node, tokens *keys.TokenSet) error {
	return n.Internal(door.Key{}).Offer(service, askStanding.Serve(func(_ context.Context, request []byte) ([]byte, error) { return answer(tokens, request), nil }))
}

// A source answers questions. Its answer is [keys.Unsure] if it cannot be reached.
type source interface {
	askRegistrar(ctx context.Context, q question) keys.Standing
	askAllRegistrars(ctx context.Context, q question) keys.Standing
	askGateway(ctx context.Context, node identity.UUID, q question) keys.Standing
}

// A nodeSource asks through a node.
type nodeSource struct{ node *cluster.Node }

// askRegistrar asks one registrar for the status of a token, and all of them if there is no reply within askSlow.
// Without any reply, the status is Unsure.
func (s nodeSource) askRegistrar(ctx context.Context, q question) keys.Standing {
	ctx, stop := context.WithTimeout(ctx, askTimeout)
	defer stop()
	registrars := queue.ClientOf(s.node.Internal(door.Key{}).Journal())
	return parseStanding(hedge.Ask(ctx, registrars.Bus, subject(registrars.Realm), queue.Marshal(q), askSlow))
}

// askAllRegistrars asks all registrars for the status of a token, and returns the first reply, or Unsure. With
// q.OnlyValid, only those that accept the token reply.
func (s nodeSource) askAllRegistrars(ctx context.Context, q question) keys.Standing {
	ctx, stop := context.WithTimeout(ctx, askTimeout)
	defer stop()
	registrars := queue.ClientOf(s.node.Internal(door.Key{}).Journal())
	return parseStanding(registrars.Bus.Request(ctx, subject(registrars.Realm)+hedge.ToAll, queue.Marshal(q)))
}

// askGateway asks the gateway on node for the status of a token, because a gateway may have tokens that the registrars
// never had. Without a reply, the status is Unsure.
func (s nodeSource) askGateway(ctx context.Context, node identity.UUID, q question) keys.Standing {
	ctx, stop := context.WithTimeout(ctx, askTimeout)
	defer stop()
	// The short grace keeps a silent gateway from delaying the return long after the timeout.
	gateway := s.node.Internal(door.Key{}).Service(identity.NodeID{Name: "gateway", UUID: node}, service).WithCancelGrace(askSlow)
	return parseStanding(askStanding.Call(ctx, gateway, queue.Marshal(q)))
}
