package queue

import (
	"errors"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/runproto/goworker"
)

// A wireRequest is a [Request] as it is sent: each kind has an optional field. Keys 12, 14, 15 and 50 are retired.
type wireRequest struct {
	Protocol int              `cbor:"0,keyasint"`
	Sent     time.Time        `cbor:"1,keyasint"`
	Add      *Add             `cbor:"2,keyasint,omitempty"`
	Upload   *Part            `cbor:"3,keyasint,omitempty"`
	Fetch    identity.UUID    `cbor:"4,keyasint,omitzero"`
	Exchange *Exchange        `cbor:"5,keyasint,omitempty"`
	Cancel   *Cancel          `cbor:"6,keyasint,omitempty"`
	Await    *Await           `cbor:"7,keyasint,omitempty"`
	Declare  []Pool           `cbor:"8,keyasint,omitempty"`
	Batch    *BatchChange     `cbor:"9,keyasint,omitempty"`
	Release  *Selection       `cbor:"10,keyasint,omitempty"`
	Status   bool             `cbor:"11,keyasint,omitempty"`
	IsSample bool             `cbor:"13,keyasint,omitempty"`
	Adds     *Adds            `cbor:"16,keyasint,omitempty"`
	Watch    *Watch           `cbor:"17,keyasint,omitempty"`
	Size     *Size            `cbor:"20,keyasint,omitempty"`
	Gone     *Gone            `cbor:"21,keyasint,omitempty"`
	Forecast []identity.UUID  `cbor:"22,keyasint,omitempty"`
	Tree     *Tree            `cbor:"23,keyasint,omitempty"`
	Share    *Share           `cbor:"24,keyasint,omitempty"`
	Loss     *Loss            `cbor:"25,keyasint,omitempty"`
	Waiters  []Waiter         `cbor:"26,keyasint,omitempty"`
	Schedule *ScheduleRequest `cbor:"40,keyasint,omitempty"`
	Declared *Declared        `cbor:"41,keyasint,omitempty"`

	Piece      *Piece      `cbor:"88,keyasint,omitempty"`
	FetchPiece *FetchPiece `cbor:"89,keyasint,omitempty"`

	Name *NameQuestion `cbor:"91,keyasint,omitempty"`

	goworker.DeclarationField
}

func (Ping) putInto(*wireRequest)                 {}
func (r *Add) putInto(w *wireRequest)             { w.Add = r }
func (r *Adds) putInto(w *wireRequest)            { w.Adds = r }
func (r *Part) putInto(w *wireRequest)            { w.Upload = r }
func (r Fetch) putInto(w *wireRequest)            { w.Fetch = r.Part }
func (r *Exchange) putInto(w *wireRequest)        { w.Exchange = r }
func (r CancelRuns) putInto(w *wireRequest)       { w.Cancel = r.Cancel }
func (r *Watch) putInto(w *wireRequest)           { w.Watch = r }
func (r *Await) putInto(w *wireRequest)           { w.Await = r }
func (r Declare) putInto(w *wireRequest)          { w.Declare, w.Declared = r.Pools, r.Schedules }
func (r DeclareActors) putInto(w *wireRequest)    { w.Actors = r.Declaration }
func (r *BatchChange) putInto(w *wireRequest)     { w.Batch = r }
func (r Release) putInto(w *wireRequest)          { w.Release = new(Selection(r)) }
func (StatusQuery) putInto(w *wireRequest)        { w.Status = true }
func (r *Size) putInto(w *wireRequest)            { w.Size = r }
func (r *Gone) putInto(w *wireRequest)            { w.Gone = r }
func (r Forecast) putInto(w *wireRequest)         { w.Forecast = r }
func (r *Tree) putInto(w *wireRequest)            { w.Tree = r }
func (r *Share) putInto(w *wireRequest)           { w.Share = r }
func (r *Loss) putInto(w *wireRequest)            { w.Loss = r }
func (r Waiters) putInto(w *wireRequest)          { w.Waiters = r }
func (r *ScheduleRequest) putInto(w *wireRequest) { w.Schedule = r }
func (r *Piece) putInto(w *wireRequest)           { w.Piece = r }
func (r FetchPiece) putInto(w *wireRequest)       { w.FetchPiece = &r }
func (r *NameQuestion) putInto(w *wireRequest)    { w.Name = r }

// appendRequests appends a request for each field of w that is set.
func (w *wireRequest) appendRequests(all []Request) []Request {
	if w.Add != nil {
		all = append(all, w.Add)
	}
	if w.Adds != nil {
		all = append(all, w.Adds)
	}
	if w.Upload != nil {
		all = append(all, w.Upload)
	}
	if w.Fetch != (identity.UUID{}) {
		all = append(all, Fetch{w.Fetch})
	}
	if w.Exchange != nil {
		all = append(all, w.Exchange)
	}
	if w.Cancel != nil {
		all = append(all, CancelRuns{w.Cancel})
	}
	if w.Await != nil {
		all = append(all, w.Await)
	}
	if w.Watch != nil {
		all = append(all, w.Watch)
	}
	// One request carries a node's pools (Declare) and their schedules (Declared). Either may be missing.
	if len(w.Declare) > 0 || w.Declared != nil {
		all = append(all, Declare{w.Declare, w.Declared})
	}
	if w.Actors != nil {
		all = append(all, DeclareActors{w.Actors})
	}
	if w.Batch != nil {
		all = append(all, w.Batch)
	}
	if w.Release != nil {
		all = append(all, Release(*w.Release))
	}
	if w.Status {
		all = append(all, StatusQuery{w.IsSample})
	}
	if w.Size != nil {
		all = append(all, w.Size)
	}
	if w.Gone != nil {
		all = append(all, w.Gone)
	}
	if len(w.Forecast) > 0 {
		all = append(all, Forecast(w.Forecast))
	}
	if w.Tree != nil {
		all = append(all, w.Tree)
	}
	if w.Share != nil {
		all = append(all, w.Share)
	}
	if w.Loss != nil {
		all = append(all, w.Loss)
	}
	if len(w.Waiters) > 0 {
		all = append(all, Waiters(w.Waiters))
	}
	if w.Schedule != nil {
		all = append(all, w.Schedule)
	}
	if w.Name != nil {
		all = append(all, w.Name)
	}
	return w.appendContentRequests(all)
}

// appendContentRequests appends the requests of w that are about large contents.
func (w *wireRequest) appendContentRequests(all []Request) []Request {
	if w.Piece != nil {
		all = append(all, w.Piece)
	}
	if w.FetchPiece != nil {
		all = append(all, *w.FetchPiece)
	}
	return all
}

// EncodeRequest returns the message for r. sent is the time by the clock of the sender, against which the dispatcher
// checks its own before it lets runs expire.
func EncodeRequest(r Request, sent time.Time) []byte {
	w := &wireRequest{Protocol: release.Protocol, Sent: sent, IsSample: IsSample(r)}
	r.putInto(w)
	return Marshal(w)
}

// ErrSeveralRequests is the error for a message that has more than one request. No client sends such a message.
var ErrSeveralRequests = errors.New("a message to the queue may have only one request")

// DecodeRequest returns the request in a message, and when it was sent. An unknown kind is a [Ping]. A message of
// another protocol is an error.
func DecodeRequest(data []byte) (_ Request, sent time.Time, _ error) {
	var w wireRequest
	if err := Unmarshal(data, &w); err != nil {
		return nil, sent, err
	}
	if err := (release.Build{Protocol: w.Protocol}).Check("its sender", "this server"); err != nil {
		return nil, sent, err
	}
	switch all := w.appendRequests(make([]Request, 0, 1)); len(all) {
	// A ping sets no field, and the decoder drops the fields of unknown kinds.
	case 0:
		return Ping{}, w.Sent, nil
	case 1:
		return all[0], w.Sent, nil
	default:
		return nil, sent, ErrSeveralRequests
	}
}
