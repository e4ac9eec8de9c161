package compat_test

import (
	"compress/gzip"
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
)

// recording has the messages between a service and a registrar of release 0.6.0. Each line has the kind of a message, and
// its bytes in hexadecimal. The service, on the node "shop", queued and did runs of "mail/work", canceled two, and was
// drained during the last. Such services may run for good, so never change the file.
const recording = "testdata/56c698a7.messages.gz"

// keyNewer is the key under which release 0.6.0 wraps some requests. It is no part of the request itself.
const keyNewer = uint64(50)

// A message is one line of the recording.
type message struct {
	kind string
	data []byte
}

func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func recordedMessages(t *testing.T) (all []message) {
	t.Helper()
	file, err := os.Open(recording)
	succeed(t, err)
	defer file.Close()
	unzipped, err := gzip.NewReader(file)
	succeed(t, err)
	text, err := io.ReadAll(unzipped)
	succeed(t, err)
	for line := range strings.Lines(string(text)) {
		kind, digits, _ := strings.Cut(strings.TrimSpace(line), " ")
		data, err := hex.DecodeString(digits)
		succeed(t, err)
		all = append(all, message{kind, data})
	}
	return all
}

// decode returns m as this source reads it, and the bytes that this source sends for the same value.
func (m message) decode(t *testing.T) (value any, encoded []byte) {
	t.Helper()
	switch m.kind {
	case "Answer":
		value = new(queue.Answer)
	case "Notice":
		value = new(queue.Notice)
	default:
		request, sent, err := queue.DecodeRequest(m.data)
		succeed(t, err)
		return request, queue.EncodeRequest(request, sent)
	}
	succeed(t, queue.Unmarshal(m.data, value))
	return value, queue.Marshal(value)
}

// untyped decodes a message without the types of this source.
func untyped(t *testing.T, data []byte) any {
	t.Helper()
	var fields map[any]any
	succeed(t, queue.Unmarshal(data, &fields))
	if wrapped, ok := fields[keyNewer]; ok {
		return wrapped
	}
	return fields
}

// differences describes each part of want that got lacks, or has with another value. got may have further keys.
func differences(path string, got, want any) (all []string) {
	if seconds, ok := want.(uint64); ok && got == float64(seconds) { // A time without a fraction has either form.
		return nil
	}
	gotMap, _ := got.(map[any]any)
	gotList, _ := got.([]any)
	wantList, isList := want.([]any)
	switch wantMap, isMap := want.(map[any]any); {
	case isMap && gotMap != nil:
		for key, value := range wantMap {
			all = append(all, differences(fmt.Sprint(path, ".", key), gotMap[key], value)...)
		}
	case isList && len(gotList) == len(wantList):
		for i, value := range wantList {
			all = append(all, differences(fmt.Sprintf("%s[%d]", path, i), gotList[i], value)...)
		}
	case !reflect.DeepEqual(got, want):
		all = append(all, fmt.Sprintf("%s is %v, want %v", path, got, want))
	}
	return all
}

// This holds in both directions: we read all that an old service sends, and it finds all that it reads where it looks.
func TestProtocol_keepsEachKeyOfTheFirstServices(t *testing.T) {
	t.Parallel()
	for i, m := range recordedMessages(t) {
		value, encoded := m.decode(t)
		for _, text := range differences(m.kind, untyped(t, encoded), untyped(t, m.data)) {
			t.Errorf("line %d: %s", i+1, text)
		}
		add, ok := value.(*queue.Add)
		if !ok || add.Waiting.Request == nil {
			continue
		}
		// The dispatcher passes this on unread, from a client of one release to a node of another.
		request, err := runs.RequestOf(t.Context(), nil, &add.Waiting)
		succeed(t, err)
		for _, text := range differences("the stored request", untyped(t, queue.Marshal(request)), untyped(t, add.Waiting.Request)) {
			t.Errorf("line %d: %s", i+1, text)
		}
	}
}

// factsOf returns sentences about what a message says.
func factsOf(value any) (facts []string) {
	note := func(format string, args ...any) { facts = append(facts, fmt.Sprintf(format, args...)) }
	switch v := value.(type) {
	case queue.DeclareActors:
		s := v.Declaration.Schedules[0]
		note("%s declares %s/%s at %s", v.Declaration.Node.Name, s.Actor, s.Endpoint, s.Cron)
	case *queue.Add:
		note("add %s/%s, label %q, timeout %v", v.Record.Run.Actor.Name, v.Waiting.Endpoint, v.Record.Run.Label, v.Waiting.Limits.Timeout)
	case queue.CancelRuns:
		note("%s cancels: %s", v.Cancel.By.Name, v.Cancel.Reason)
	case *queue.Notice:
		for _, o := range v.Offers {
			note("offer %v of %s for %s", o.Endpoints, o.Subqueue.Actor, o.Subqueue.Owner)
		}
	case *queue.Exchange:
		for _, w := range v.Wants {
			note("%s wants %v of %s, retries %d", v.Node.Name, w.Endpoints, w.Subqueue.Actor, w.Defaults["work"].Retries)
		}
		for _, end := range v.Ended {
			note("end %s: %s", end.Run.State, end.Run.Reason)
		}
		note("renew %d, requeue %d", len(v.Renew), len(v.Requeues))
	case *queue.Answer:
		for _, a := range v.Assigned {
			note("assign %q, priority %d", a.Run.Label, a.Run.Priority)
		}
		if v.Refusal == queue.AskNode {
			note("ask a node")
		}
	}
	return facts
}

// Keys that have changed places would pass the test above.
func TestProtocol_keepsItsMeaningForTheFirstServices(t *testing.T) {
	t.Parallel()
	var facts []string
	for _, m := range recordedMessages(t) {
		value, _ := m.decode(t)
		facts = append(facts, factsOf(value)...)
	}
	for _, want := range []string{
		"shop declares mail/tick at 0 3 * * *",
		`add mail/work, label "first", timeout 1m0s`,
		"ask a node",
		"offer [work] of mail for go",
		"shop wants [work] of mail, retries 1",
		`assign "first", priority 3`,
		"end ok: ",
		"end error: mail@shop: the first attempt fails",
		"renew 1, requeue 0",
		"end canceled: no longer needed",
		"go cancels: a mistake",
		"end canceled: its node was drained",
	} {
		if !slices.Contains(facts, want) {
			t.Errorf("no message says %q", want)
		}
	}
	if t.Failed() {
		t.Logf("the messages say:\n%s", strings.Join(slices.Compact(slices.Sorted(slices.Values(facts))), "\n"))
	}
}
