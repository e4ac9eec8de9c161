package journal

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/link/lag"
)

// A KeptCancel is a cancel of runs whose node could not be reached. Registrars keep it until that node has it. It
// applies to the runs that the node has at that moment.
type KeptCancel struct {
	ID   identity.UUID   `cbor:"1,keyasint"`
	Node identity.NodeID `cbor:"2,keyasint"`
	// Run, Batch and Owner select the runs. At least one of them is set.
	Run   identity.UUID `cbor:"3,keyasint,omitzero"`
	Batch identity.UUID `cbor:"4,keyasint,omitzero"`
	Owner string        `cbor:"5,keyasint,omitempty"`

	By     identity.ActorID `cbor:"6,keyasint,omitzero"` // If zero, the node cancels in its own name.
	Reason string           `cbor:"7,keyasint,omitempty"`
	Kill   bool             `cbor:"8,keyasint,omitempty"`
	Wave   identity.UUID    `cbor:"9,keyasint,omitzero"`
	// Replaces says that By is a newer run of the same group.
	Replaces bool `cbor:"10,keyasint,omitempty"`

	Span [25]byte `cbor:"40,keyasint,omitzero"` // The parent of the spans that it causes.
}

// MaxCancels is the most kept cancels in one message.
const MaxCancels = 64

// Selects reports whether c applies to r.
func (c *KeptCancel) Selects(r *Run) bool {
	var none identity.UUID
	if c.Run == none && c.Batch == none && c.Owner == "" {
		return false // A cancel that names nothing must not select everything.
	}
	if c.Run != none && c.Run != r.ID {
		return false
	}
	if c.Batch != none && c.Batch != r.Batch {
		return false
	}
	return c.Owner == "" || IsOwnedBy(r.By, c.Owner)
}

// trim shortens the texts of c.
func (c *KeptCancel) trim() {
	for _, text := range []*string{&c.Node.Name, &c.Owner, &c.By.Name, &c.By.Node.Name, &c.Reason} {
		*text = clip(*text)
	}
}

const (
	receiptTimeout = 8 * time.Second        // Long enough to replace a connection to a frozen broker.
	receiptRepeat  = 250 * time.Millisecond // How often a report is sent while its receipt is missing.
)

// A Receipt says that a registrar has a [Report].
type Receipt struct {
	Cancels []KeptCancel `cbor:"3,keyasint,omitempty"` // All that the registrar keeps for the reporting node.
}

// Confirm returns nil when the registrars list these records. By then, the keeper of the node has got all cancels that
// were kept for it before the call. The error matches [ErrNoMajority], unless ctx is done or the node is closed.
func (n *Node) Confirm(ctx context.Context, records ...RunRecord) error {
	var letters []*letter
	for _, r := range records {
		r.Trim()
		letters = append(letters, &letter{Value: &r})
	}
	for {
		data, sent := n.encodeReport(letters, Report{Quick: true, Receipt: true}, n.bus.MaxPayload())
		if err := n.awaitReceipt(ctx, data); err != nil {
			return fmt.Errorf("report runs: %w", err)
		}
		if letters = letters[len(sent):]; len(letters) == 0 {
			return nil
		}
	}
}

// KeepCancels returns nil when the registrars have stored these cancels, so that no later [Node.Confirm] misses them.
// After an error, they may still arrive.
func (n *Node) KeepCancels(ctx context.Context, cancels []KeptCancel) error {
	for i := range cancels {
		cancels[i].trim()
	}
	for len(cancels) > 0 {
		data, some := n.encodeCancels(cancels[:min(len(cancels), MaxCancels)])
		if err := n.awaitReceipt(ctx, data); err != nil {
			return err
		}
		cancels = cancels[len(some):]
	}
	return nil
}

// encodeCancels encodes as many of the first cancels as fit into a message, and returns these, too.
func (n *Node) encodeCancels(cancels []KeptCancel) ([]byte, []KeptCancel) {
	for ; ; cancels = cancels[:len(cancels)/2] {
		data := n.encode(&batch{Report: &Report{Cancels: cancels, Receipt: true}})
		if len(data) <= n.bus.MaxPayload() || len(cancels) == 1 {
			return data, cancels
		}
	}
}

// awaitReceipt sends a report to all registrars until one gives a receipt. They share their store, so one suffices.
func (n *Node) awaitReceipt(ctx context.Context, report []byte) error {
	ctx, stop := lag.WithTimeoutCause(ctx, receiptTimeout, ErrNoMajority)
	defer stop()
	id := identity.New().String()
	answers, err := n.receipts.open(n, id)
	if err != nil {
		return err
	}
	defer n.receipts.close(id)
	// Repeats of a large report must not fill a slow link.
	repeat := time.NewTicker(receiptRepeat * time.Duration(1+len(report)/(lag.Small/4)))
	defer repeat.Stop()
	send := func() error {
		return n.bus.Publish(n.subjects.batches(n.id.UUID.String()), n.subjects.receipts(n.id.UUID, id), report)
	}
	for err = send(); !errors.Is(err, fault.ErrClosed); { // After other errors, the report is sent again.
		select {
		case r := <-answers:
			n.takeCancels(r.Cancels)
			return nil
		case <-repeat.C:
			err = send()
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return err
}

// takeCancels gives cancels to the keeper of the node. Without one, the node has no runs.
func (n *Node) takeCancels(cancels []KeptCancel) {
	n.mu.Lock()
	k := n.runs
	n.mu.Unlock()
	if k != nil && len(cancels) > 0 {
		k.TakeCancels(cancels)
	}
}

// DeliverCancels gives a node at most [MaxCancels] cancels.
func (c *Collector) DeliverCancels(ctx context.Context, node identity.UUID, cancels []KeptCancel) error {
	if _, err := c.ask(ctx, node, must.Get(encoder.Marshal(question{Cancels: cancels}))); err != nil {
		return fmt.Errorf("give node %v its cancels: %w", node, err)
	}
	return nil
}

// A receiptTable passes receipts to the calls that wait for them. The zero value is ready for use.
type receiptTable struct {
	mu sync.Mutex // Guards what follows.
	// waiting has a channel for each report, by the end of its reply subject. The map is nil until the first report.
	waiting map[string]chan Receipt
}

// open returns the channel on which the receipts for a report of n arrive.
func (t *receiptTable) open(n *Node, id string) (<-chan Receipt, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.waiting == nil { // The subscription lasts until the bus closes.
		if _, err := n.bus.Subscribe(n.subjects.receipts(n.id.UUID, "*"), "", t.receive); err != nil {
			return nil, err
		}
		t.waiting = make(map[string]chan Receipt)
	}
	t.waiting[id] = make(chan Receipt, 1)
	return t.waiting[id], nil
}

func (t *receiptTable) close(id string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.waiting, id)
}

func (t *receiptTable) receive(subject, _ string, data []byte) {
	var r Receipt
	if decoder.Unmarshal(data, &r) != nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	select {
	case t.waiting[subject[strings.LastIndexByte(subject, '.')+1:]] <- r:
	default: // The report has its receipt, or will be sent again.
	}
}
