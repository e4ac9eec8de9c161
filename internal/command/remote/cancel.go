package remote

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/gateway"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/journal"
)

// CancelTimeout is how long a cancel waits for a gateway, or for the end of the work.
const CancelTimeout = time.Minute

// ErrNoMatch is matched by the error of a cancel whose target names nothing that the user may cancel.
var ErrNoMatch = errors.New("the target of the cancel matches nothing")

const hintNodes = "try again in a moment; see which nodes are up with: tandem nodes"

// Canceled says what a cancel of actors, or of the work of an owner, has done. It may come with an error.
type Canceled struct {
	What       []string // Descriptions for the user, one for each line. They are not safe for a terminal.
	Others     int      // How many more actors of that name go on.
	IsAccepted bool     // The cancel of an owner has reached the whole cluster, although work may still be ending.
}

func (c viaGateway) CancelActor(ctx context.Context, name string, all bool, why gateway.Why) (Canceled, error) {
	ctx, stop := withGatewayTimeout(ctx, c.gw, CancelTimeout)
	defer stop()
	var result Canceled
	answer, err := c.gw.CancelActor(gateway.CollectCanceled(ctx, &result.What), name, all, why)
	// A token that may not cancel actors may still cancel its owner's work with such an id or label.
	if code := GatewayCode(err); code == cli.NotFound || code == cli.Permission {
		return result, classifiedError{ExplainGateway(err), ErrNoMatch}
	}
	if err != nil {
		return result, ExplainGateway(err)
	}
	result.Others = answer.Others
	if !c.gw.IsInProcess() { // The token has decided the name of the canceller, so the user is told.
		result.What = []string{cmp.Or(strings.Join(answer.All, ", "), answer.Canceled) + " as " + answer.Canceller}
	}
	return result, nil
}

// CancelActor first looks for the actor, because the error of the cancel alone does not tell a misspelled name, or a
// registrar that is away, from an actor that has just ended.
func (c *joined) CancelActor(ctx context.Context, name string, all bool, why gateway.Why) (Canceled, error) {
	if journal.IsID(name) { // The cancel of an id must not wait for a search among the holders of names.
		if _, err := c.node.Find(ctx, name); errors.Is(err, cluster.ErrNotFound) {
			return Canceled{}, classifiedError{err, ErrNoMatch}
		}
	}
	if _, err := c.node.FindHolder(ctx, name); errors.Is(err, cluster.ErrNotFound) {
		return Canceled{}, cli.Errorf(cli.NotFound, hintNear(ctx, c.node, name, "tandem cancel"), "%w", classifiedError{err, ErrNoMatch})
	} else if err != nil {
		return Canceled{}, err
	}
	result, err := c.viaGateway.CancelActor(ctx, name, all, why)
	if errors.Is(err, cluster.ErrNotFound) || errors.Is(err, cluster.ErrUnreachable) {
		err = cli.Errorf(cli.NotFound, HintNames, "%w", err)
	}
	return result, err
}

func (c viaGateway) CancelID(ctx context.Context, id string, why gateway.Why) (runs.Stopped, error) {
	hintKill := "end it at once with: tandem cancel " + id
	if why.Chain {
		hintKill += " --chain"
	} else if why.Tree {
		hintKill += " --tree"
	}
	hintKill += " --kill"
	stillEnding := cli.Errorf(cli.Timeout, hintKill, "%s is canceled, but has not ended yet", id)
	ctx, stop := c.withCancelTimeout(ctx, stillEnding)
	defer stop()
	answer, err := c.gw.CancelRun(ctx, id, why)
	switch {
	case err == nil:
		return answer.Result(), nil
	case gateway.IsEnding(err):
		err = stillEnding
	case errors.Is(err, context.DeadlineExceeded) && !c.gw.IsInProcess(): // A gateway answers only when the work has ended.
		err = cli.Errorf(cli.Timeout, hintKill, "%s has not ended yet, or the gateway does not answer", id)
	default:
		err = c.explainCancelID(id, why.Tree, err)
	}
	return runs.Stopped{}, err
}

// explainCancelID gives the error of a cancel of id an exit code and a hint.
func (c viaGateway) explainCancelID(id string, isTree bool, err error) error {
	isWrongKind := hasCode(err, job.CodeArgument) || job.CodeOf(err, identity.ActorID{}) == job.CodeArgument
	switch {
	case isTree && isWrongKind: // A batch or an actor has no tree.
		return cli.Errorf(cli.Usage, "leave out --tree and --chain", "%w", err)
	case errors.As(err, new(gateway.FoundError)), errors.As(err, new(*journal.AmbiguousError)):
		return ExplainRun(err)
	case GatewayCode(err) == cli.NotFound, errors.Is(err, cluster.ErrNotFound):
		hint := "see how it ended with: tandem explain " + id + "; or what runs with: tandem ps"
		return cli.Errorf(cli.NotFound, hint, "%w", classifiedError{err, ErrNoMatch})
	case errors.Is(err, cluster.ErrUnreachable):
		return cli.Errorf(cli.Unreachable, hintNodes, "%w", err)
	}
	return ExplainGateway(err)
}

func (c viaGateway) CancelOwner(ctx context.Context, owner string, why gateway.Why) (Canceled, error) {
	hintKill := "end it at once with: " + cli.Line("tandem cancel --kill --by", owner)
	stillEnding := cli.Errorf(cli.Timeout, hintKill, "the work of %s is canceled, but has not ended yet", owner)
	ctx, stop := c.withCancelTimeout(ctx, stillEnding)
	defer stop()
	var result Canceled
	answer, err := c.gw.CancelOwner(gateway.CollectCanceled(ctx, &result.What), owner, why)
	switch {
	case errors.As(err, new(*runs.SilentError)):
		return result, ExplainRun(err)
	case errors.Is(err, cluster.ErrUnreachable):
		return result, cli.Errorf(cli.Unreachable, hintNodes, "%w", err)
	case err != nil:
		return result, ExplainGateway(err)
	}
	result.IsAccepted = true
	if !c.gw.IsInProcess() { // Over HTTP, only the ids are known.
		for _, id := range answer.Canceled {
			result.What = append(result.What, id+" as "+answer.Canceller)
		}
	}
	if answer.Ending {
		return result, stillEnding
	}
	return result, nil
}

// withCancelTimeout limits the wait for the end of canceled work. Only in-process is stillEnding the cause of the
// timeout, because a gateway elsewhere may never have received the request.
func (c viaGateway) withCancelTimeout(ctx context.Context, stillEnding error) (context.Context, context.CancelFunc) {
	if c.gw.IsInProcess() {
		return context.WithTimeoutCause(ctx, CancelTimeout, stillEnding)
	}
	return context.WithTimeout(ctx, CancelTimeout)
}
