package remote

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/gateway"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/lookup"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// CancelTimeout is how long a cancel waits for a gateway, or for the end of the work.
const CancelTimeout = time.Minute

// ErrNoMatch is matched by the error of a cancel whose target names nothing that the user may cancel.
var ErrNoMatch = errors.New("the target of the cancel matches nothing")

// Canceled says what a cancel of actors, or of the work of an owner, has done. It may come with an error.
type Canceled struct {
	What       []string // Descriptions for the user, one for each line. They are not safe for a terminal.
	Others     int      // How many more actors of that name go on.
	IsAccepted bool     // The cancel of an owner has reached the whole cluster, although work may still be ending.
}

func (c viaGateway) CancelActor(ctx context.Context, name string, all bool, why api.Why) (Canceled, error) {
	ctx, stop := withGatewayTimeout(ctx, c.gw, CancelTimeout)
	defer stop()
	answer, err := c.gw.CancelActor(ctx, name, all, why)
	if hasCode(err, job.CodeActorNotFound) && !journal.IsID(name) {
		return Canceled{}, cli.Errorf(cli.NotFound, c.hintNear(ctx, name, "tandem cancel"), "%w", classifiedError{err, ErrNoMatch})
	}
	// A token that may not cancel actors may still cancel its owner's work with such an id or label.
	if code := GatewayCode(err); code == cli.NotFound || code == cli.Permission {
		return Canceled{}, classifiedError{ExplainGateway(err), ErrNoMatch}
	}
	if err != nil {
		return failedCancel(ctx, err)
	}
	result := Canceled{What: answer.All, Others: answer.Others}
	if !all {
		result.What = []string{answer.Canceled}
	}
	if !c.gw.IsInProcess() { // The token has decided the name of the canceller, so the user is told.
		result.What = []string{strings.Join(result.What, ", ") + " as " + answer.Canceller}
	}
	return result, nil
}

// failedCancel returns what a cancel has done although it has failed with err, and the error for the user.
func failedCancel(ctx context.Context, err error) (Canceled, error) {
	p, ok := errors.AsType[*web.Problem](err)
	switch {
	case !ok:
		return Canceled{}, ExplainGateway(err)
	case errors.Is(ctx.Err(), context.Canceled) && !lookup.IsUnanswered(p):
		return Canceled{What: p.Stopped}, context.Cause(ctx)
	}
	return Canceled{What: p.Stopped}, ExplainGateway(err)
}

func (c viaGateway) CancelID(ctx context.Context, id string, why api.Why) (runs.Stopped, error) {
	hintKill := "end it at once with: tandem cancel " + id
	if why.Chain {
		hintKill += " --chain"
	} else if why.Tree {
		hintKill += " --tree"
	}
	hintKill += " --kill"
	ctx, stop := context.WithTimeout(ctx, CancelTimeout)
	defer stop()
	answer, err := c.gw.CancelRun(ctx, id, why)
	switch p, isProblem := errors.AsType[*web.Problem](err); {
	case err == nil:
		return answer.Result(), nil
	case isProblem && lookup.IsOverdue(p): // No kill ends a goroutine.
		err = cli.Errorf(cli.Timeout, p.Hint, "%s", p.Detail)
	case gateway.IsEnding(err):
		err = cli.Errorf(cli.Timeout, hintKill, "%s is canceled, but has not ended yet", id)
	case errors.Is(err, context.DeadlineExceeded): // A gateway answers only when the work has ended.
		err = cli.Errorf(cli.Timeout, hintKill, "%s has not ended yet, or the gateway does not answer", id)
	case why.Tree && hasCode(err, job.CodeArgument): // A batch or an actor has no tree.
		err = cli.Errorf(cli.Usage, "leave out --tree and --chain", "%w", err)
	case GatewayCode(err) == cli.NotFound:
		hint := "see how it ended with: tandem explain " + id + "; or what runs with: tandem ps"
		err = cli.Errorf(cli.NotFound, hint, "%w", classifiedError{err, ErrNoMatch})
	default:
		err = ExplainGateway(err)
	}
	return runs.Stopped{}, err
}

func (c viaGateway) CancelOwner(ctx context.Context, owner string, why api.Why) (Canceled, error) {
	ctx, stop := context.WithTimeout(ctx, CancelTimeout)
	defer stop()
	answer, err := c.gw.CancelOwner(ctx, owner, why)
	if err != nil {
		return failedCancel(ctx, err)
	}
	result := Canceled{What: answer.Stopped, IsAccepted: true}
	if !c.gw.IsInProcess() { // The token has decided the name of the canceller, and may not be allowed to see more than ids.
		result.What = nil
		for _, id := range answer.Canceled {
			result.What = append(result.What, id+" as "+answer.Canceller)
		}
	}
	if answer.Ending {
		hintKill := "end it at once with: " + cli.Line("tandem cancel --kill --by", owner)
		return result, cli.Errorf(cli.Timeout, hintKill, "the work of %s is canceled, but has not ended yet", owner)
	}
	return result, nil
}
