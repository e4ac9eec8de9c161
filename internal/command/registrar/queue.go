package registrar

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/cli/asking"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/link/finding"
	"github.com/tandem-actors/tandem/internal/registrar/daemon"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
)

const queueForVar = daemon.QueueForVar

// AddQueueFlag adds --queue-for. The command must call [CheckQueueFlag].
func AddQueueFlag(cmd *cobra.Command, cfg *daemon.Config) {
	cmd.Flags().StringSliceVar(&cfg.QueueFor, "queue-for", nil,
		"accept queued runs for this `NAME` before any pool has had it; it may be repeated; $"+queueForVar+" adds more, with commas between them")
}

// CheckQueueFlag adds what the variables say about the queue to cfg. It returns an error for a name that no pool can have.
func CheckQueueFlag(cfg *daemon.Config) error {
	if err := daemon.ReadQueueEnv(cfg); err != nil {
		return cli.Errorf(cli.Usage, "give the names of pools, like transcode,model", "--queue-for or $%s: %w", queueForVar, err)
	}
	return nil
}

// A queueState is what a registrar says about the queue. It is zero if the registrars keep no queue.
type queueState struct {
	Queue      *queue.Status `json:"queue,omitempty"`
	QueueError string        `json:"queue_error,omitempty"` // Why Queue is unknown.

	errorCode finding.Code      // That of QueueError.
	silent    []finding.Finding // Describes the nodes with unknown runs.
}

// askQueue asks for the state of the queue. A failure is part of the result.
func (a *asker) askQueue(ctx context.Context, c *httpapi.Client) queueState {
	switch status, err := c.Queues(ctx); {
	case errors.Is(err, queue.ErrNoQueue):
		return queueState{}
	case errors.Is(err, queue.ErrNoDispatcher):
		return queueState{QueueError: err.Error(), errorCode: finding.NoQueue}
	case err != nil:
		return queueState{QueueError: "the state of the queue is unknown: " + err.Error()}
	default:
		return queueState{Queue: &status, silent: a.describeSilent(status.Silent)}
	}
}

// describeSilent returns findings about nodes with unknown runs. If there are many, the last one only counts the rest.
func (a *asker) describeSilent(nodes []queue.SilentNode) (all []finding.Finding) {
	for _, text := range queue.DescribeSilent(nodes, time.Now(), asking.ForCluster(a.cmd)) {
		all = append(all, finding.Finding{Text: text})
	}
	for i, n := range queue.NamedSilent(nodes) {
		all[i].Code = finding.SilentNode
		all[i].Subject = fmt.Sprintf("node %v", n.Node)
	}
	return all
}

// isHeldUp reports whether runs wait behind unknown ones. Only then is a silent node a fault: a laptop may sleep.
func (s queueState) isHeldUp() bool { return s.Queue != nil && s.Queue.Total().Behind > 0 }

// faults returns what keeps queued runs from beginning.
func (s queueState) faults() []finding.Finding {
	if s.QueueError != "" {
		return []finding.Finding{{Code: s.errorCode, Text: s.QueueError}}
	}
	if s.isHeldUp() {
		return s.silent
	}
	return nil
}

// warnings returns the advice about a queue that is served.
func (s queueState) warnings() (all []finding.Finding) {
	if s.Queue != nil {
		for _, problem := range s.Queue.Problems() {
			all = append(all, finding.Finding{Text: cli.Named(problem)})
		}
	}
	if !s.isHeldUp() {
		all = append(all, s.silent...)
	}
	return finding.AsWarnings(all)
}

// rows returns the rows of the command status.
func (s queueState) rows(now time.Time) (rows [][]string) {
	var texts []string
	if q := s.Queue; q != nil {
		sum := q.Total()
		texts = append(texts, fmt.Sprintf("%d waiting, %d running, %d of %d MiB, served by %s", sum.Waiting, sum.Running, (q.Bytes+1<<20-1)>>20, q.MaxBytes>>20, q.Dispatcher))
		for _, one := range q.Queues {
			if one.Waiting == 0 {
				continue
			}
			text := fmt.Sprintf("%s: %d waiting", one.Actor, one.Waiting)
			if one.Waiting > one.Later {
				text += fmt.Sprintf(", the oldest for %v", one.Age(now).Round(time.Second))
			}
			if one.Later > 0 {
				text += fmt.Sprintf(", %d not due", one.Later)
			}
			if one.Actors == 0 {
				text += ", no pool"
			}
			texts = append(texts, text)
		}
	}
	for _, text := range slices.Concat(texts, finding.Texts(s.faults()), finding.Texts(s.warnings())) {
		rows = append(rows, []string{"queue", text})
	}
	return rows
}

// A fullStatus is the output of the command status.
type fullStatus struct {
	status
	queueState
}

// Table lists the state of the registrar, and then that of the queue.
func (s fullStatus) Table() cli.Table {
	t := s.status.Table()
	t.Rows = append(t.Rows, s.rows(time.Now())...)
	return t
}
