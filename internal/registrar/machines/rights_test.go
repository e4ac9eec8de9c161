package machines

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

func TestRights_aMachineGetsNoListOfFailedCalls(t *testing.T) {
	t.Parallel()
	id := identity.New()
	for q, want := range map[journal.RunQuery]bool{
		{Calls: true}: false, {Calls: true, Tree: id}: false, {Calls: true, ID: journal.Short(id)}: false, {Calls: true, ID: id.String()}: true,
	} {
		if got := allowsHistory(&journal.HistoryQuestion{Runs: &q}); got != want {
			t.Errorf("allowsHistory(%+v) = %v, want %v", q, got, want)
		}
	}
}

// A wireRequest is a request to the queue as it is sent.
type wireRequest struct {
	Sent     time.Time              `cbor:"1,keyasint"`
	Add      *queue.Add             `cbor:"2,keyasint,omitempty"`
	Upload   *queue.Part            `cbor:"3,keyasint,omitempty"`
	Fetch    identity.UUID          `cbor:"4,keyasint,omitzero"`
	Exchange *queue.Exchange        `cbor:"5,keyasint,omitempty"`
	Cancel   *queue.Cancel          `cbor:"6,keyasint,omitempty"`
	Await    *queue.Await           `cbor:"7,keyasint,omitempty"`
	Declare  []queue.Pool           `cbor:"8,keyasint,omitempty"`
	Batch    *queue.BatchChange     `cbor:"9,keyasint,omitempty"`
	Release  *queue.Selection       `cbor:"10,keyasint,omitempty"`
	Status   bool                   `cbor:"11,keyasint,omitempty"`
	IsSample bool                   `cbor:"13,keyasint,omitempty"`
	Size     *queue.Size            `cbor:"20,keyasint,omitempty"`
	Gone     *queue.Gone            `cbor:"21,keyasint,omitempty"`
	Forecast []identity.UUID        `cbor:"22,keyasint,omitempty"`
	Tree     *queue.Tree            `cbor:"23,keyasint,omitempty"`
	Share    *queue.Share           `cbor:"24,keyasint,omitempty"`
	Loss     *queue.Loss            `cbor:"25,keyasint,omitempty"`
	Waiters  []queue.Waiter         `cbor:"26,keyasint,omitempty"`
	Schedule *queue.ScheduleRequest `cbor:"40,keyasint,omitempty"`
	Declared *queue.Declared        `cbor:"41,keyasint,omitempty"`
}

// MarshalCBOR adds the number of the protocol.
func (w wireRequest) MarshalCBOR() ([]byte, error) {
	type Fields wireRequest
	return queue.Marshal(struct {
		Protocol int `cbor:"0,keyasint"`
		Fields
	}{release.Protocol, Fields(w)}), nil
}

// fill gives v a value that is not zero, also after it is encoded and decoded.
func fill(t *testing.T, v reflect.Value) {
	switch kind := v.Kind(); {
	case v.Type() == reflect.TypeFor[time.Time]():
		v.Set(reflect.ValueOf(time.Unix(1, 0)))
	case kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
	case kind == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
	case kind == reflect.Array:
		fill(t, v.Index(0))
	case kind == reflect.Bool:
		v.SetBool(true)
	case kind == reflect.String:
		v.SetString("abcdef12")
	case v.CanInt(), v.CanUint():
		v.Set(reflect.ValueOf(1).Convert(v.Type()))
	default:
		t.Fatalf("the test cannot fill a %v", v.Type())
	}
}

// wantFields sets each field of base, which is an allowed question, in turn. The field must be in one of the two lists.
func wantFields[Q any](t *testing.T, allows func([]byte) bool, base Q, allowed, refused string) {
	t.Helper()
	for _, field := range reflect.VisibleFields(reflect.TypeFor[Q]()) {
		want := slices.Contains(strings.Fields(allowed), field.Name)
		if !want && !slices.Contains(strings.Fields(refused), field.Name) {
			t.Errorf("may a machine set %T.%s? If nodes or their jobs need it, allow it in rights.go. Then list it here.", base, field.Name)
		}
		q := base
		fill(t, reflect.ValueOf(&q).Elem().FieldByIndex(field.Index))
		if got := allows(queue.Marshal(q)); got != want {
			t.Errorf("%T with %s is allowed: %v, want %v", base, field.Name, got, want)
		}
	}
}

func TestRights_M1_decideOnEachFieldOfEachQuestion(t *testing.T) {
	t.Parallel()
	id := identity.New()
	wantFields(t, rules()["queue"].allows, wireRequest{},
		"Sent IsSample Declare Declared Exchange Fetch Gone Add Upload Share Await Tree Forecast",
		"Cancel Batch Release Status Size Loss Waiters Schedule")
	// An allowed field covers no other.
	wantFields(t, rules()["queue"].allows, wireRequest{Exchange: new(queue.Exchange)}, "Sent IsSample Exchange",
		"Declare Declared Fetch Gone Add Upload Share Await Tree Forecast Cancel Batch Release Status Size Loss Waiters Schedule")
	allowsQuery := func(data []byte) bool {
		return rules()["history"].allows(queue.Marshal(journal.HistoryQuestion{Runs: new(decodeOrZero[journal.RunQuery](data))}))
	}
	wantFields(t, allowsQuery, journal.RunQuery{Batch: id}, "ID Tree Batch By Active States Label Since Until Before Limit Private", "Calls Waits")
	wantFields(t, rules()["history"].allows, journal.HistoryQuestion{}, "Record", "Runs")
	wantFields(t, rules()["ids"].allows, runs.IDQuestion{ID: id.String()}, "RunOwner BatchOwner Owns", "ID")
}

func TestRights_M1_needAWholeID(t *testing.T) {
	t.Parallel()
	id := identity.New()
	for name, c := range map[string]struct {
		topic    string
		question any
		want     bool
	}{
		"a cancel of a run":      {"queue", wireRequest{Cancel: &queue.Cancel{Run: id}}, true},
		"a cancel of a batch":    {"queue", wireRequest{Cancel: &queue.Cancel{Batch: id, Owner: "alice"}}, true},
		"a cancel of an owner":   {"queue", wireRequest{Cancel: &queue.Cancel{Owner: "alice"}}, false},
		"a run":                  {"history", journal.HistoryQuestion{Runs: &journal.RunQuery{ID: id.String()}}, true},
		"a tree":                 {"history", journal.HistoryQuestion{Runs: &journal.RunQuery{Tree: id}}, true},
		"a batch":                {"history", journal.HistoryQuestion{Runs: &journal.RunQuery{Batch: id}}, true},
		"last digits":            {"history", journal.HistoryQuestion{Runs: &journal.RunQuery{ID: journal.Short(id)}}, false},
		"digits after hyphens":   {"history", journal.HistoryQuestion{Runs: &journal.RunQuery{ID: strings.Repeat("-", 24) + "abcdef12"}}, false},
		"a text as long as one":  {"history", journal.HistoryQuestion{Runs: &journal.RunQuery{ID: strings.Repeat("x", 32)}}, false},
		"all runs":               {"history", journal.HistoryQuestion{Runs: &journal.RunQuery{Limit: 9}}, false},
		"a list beside a record": {"history", journal.HistoryQuestion{Record: id, Runs: &journal.RunQuery{Limit: 9}}, false},
		"no request at all":      {"queue", "text", false},
	} {
		if got := rules()[c.topic].allows(queue.Marshal(c.question)); got != c.want {
			t.Errorf("%s is allowed: %v, want %v", name, got, c.want)
		}
	}
}

func TestRights_ignoreUnknownKeys(t *testing.T) {
	t.Parallel()
	if !rules()["queue"].allows(queue.Marshal(map[int]any{0: release.Protocol, 12: true, 999: true})) {
		t.Error("a ping with unknown keys is refused")
	}
}

func TestRights_M1_letAMachineStartSeveralRuns(t *testing.T) {
	t.Parallel()
	adds := &queue.Adds{All: []queue.EncodedAdd{queue.Marshal(new(queue.Add)), queue.Marshal("no start")}}
	if !rules()["queue"].allows(queue.EncodeRequest(adds, time.Now())) {
		t.Error("several starts are refused, although the dispatcher refuses only the one that it cannot read")
	}
	var message map[int]any
	if err := queue.Unmarshal(queue.EncodeRequest(adds, time.Now()), &message); err != nil {
		t.Fatal(err)
	}
	message[6] = queue.Cancel{Owner: "alice"}
	if rules()["queue"].allows(queue.Marshal(message)) {
		t.Error("the starts cover the cancel of an owner in their message")
	}
}
