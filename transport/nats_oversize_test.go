package transport_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/link/lag"
	"github.com/tandem-actors/tandem/internal/link/oversize"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/external"
	"github.com/tandem-actors/tandem/transport"
	"github.com/tandem-actors/tandem/transport/internal/bustest"
)

const narrow = "max_payload: 64KB"

func dialUntilEnd(t *testing.T, url string, queue int) *transport.NATS {
	t.Helper()
	bus, err := transport.Dial(testkit.Soon(t), transport.DialConfig{URL: url, Name: t.Name(), Queue: queue})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = bus.Close() })
	return bus
}

// bothContexts returns one context that package lag watches, and one that it does not.
func bothContexts(t *testing.T) []context.Context {
	return []context.Context{testkit.Soon(t), lag.Watch(testkit.Soon(t), func(time.Duration) {})}
}

// echoesAnySize sends requests around and far above limit, and expects them back.
func echoesAnySize(t *testing.T, client transport.Bus, subject string, limit int) {
	t.Helper()
	data := make([]byte, 1<<20+limit)
	rand.Read(data)
	for _, ctx := range bothContexts(t) {
		for _, size := range []int{0, limit, limit + 1, len(data)} {
			if got, err := client.Request(ctx, subject, data[:size]); err != nil || !bytes.Equal(got, data[:size]) {
				t.Errorf("%d bytes come back as %d, or %v", size, len(got), err)
			}
		}
	}
}

func TestRequest_mayExceedMaxPayload(t *testing.T) {
	bustest.OnEachBackend(t, func(t *testing.T, be bustest.Backend) {
		bus := be.Bus()
		bustest.Echo(t, bus, "echo")
		echoesAnySize(t, be.Bus(), "echo", bus.MaxPayload())
	})
}

func TestRequest_mayExceedTheLeastMaxPayload(t *testing.T) {
	t.Parallel()
	url := external.Start(t, narrow, nil).ClientURL()
	for _, queue := range []int{0, 16} {
		subject := fmt.Sprint("echo", queue)
		bustest.Echo(t, dialUntilEnd(t, url, queue), subject)
		echoesAnySize(t, dialUntilEnd(t, url, queue), subject, 64<<10)
	}
}

func TestRequest_crossesServersWithDifferentLimits(t *testing.T) {
	t.Parallel()
	const cluster = `cluster { name: c, listen: "127.0.0.1:-1" }`
	var first *server.Options
	low := dialUntilEnd(t, external.Start(t, narrow+"\n"+cluster, func(o *server.Options) { first = o }).ClientURL(), 0)
	high := dialUntilEnd(t, external.Start(t, cluster, func(o *server.Options) {
		o.Routes = server.RoutesFromStr(fmt.Sprint("nats://127.0.0.1:", first.Cluster.Port))
	}).ClientURL(), 0)
	for subject, ends := range map[string][2]*transport.NATS{"up": {low, high}, "down": {high, low}} {
		bustest.Echo(t, ends[1], subject)
		testkit.Eventually(t, "the servers are linked", func() bool {
			ctx, stop := context.WithTimeout(t.Context(), time.Second)
			defer stop()
			_, err := ends[0].Request(ctx, subject, nil)
			return err == nil
		})
		echoesAnySize(t, ends[0], subject, 64<<10)
	}
}

func TestRequest_failsWithTheSizeOfWhatIsTooLarge(t *testing.T) {
	huge := make([]byte, oversize.MaxAnswer+1)
	bustest.OnEachBackend(t, func(t *testing.T, be bustest.Backend) {
		bus := be.Bus()
		if _, err := bus.Subscribe("huge", "", func(_, reply string, _ []byte) { _ = bus.Publish(reply, "", huge) }); err != nil {
			t.Fatal(err)
		}
		for _, ctx := range bothContexts(t) {
			_, err := bus.Request(ctx, "huge", nil)
			if !errors.Is(err, oversize.ErrAnswer) || !strings.Contains(err.Error(), fmt.Sprint(len(huge))) {
				t.Errorf("a huge answer gives %v", err)
			}
			_, err = bus.Request(ctx, "huge", huge[:oversize.MaxRequest+1])
			if large, ok := errors.AsType[*fault.TooLarge](err); !ok || large.Limit != oversize.MaxRequest {
				t.Errorf("a huge request gives %v", err)
			}
			if _, err = bus.Request(ctx, "nobody", huge[:bus.MaxPayload()+1]); !errors.Is(err, fault.ErrUnreachable) {
				t.Errorf("a large request without a subscriber gives %v", err)
			}
		}
	})
}

func TestRequest_fetchesAnswersOnlyFromInboxes(t *testing.T) {
	t.Parallel()
	bus := dialUntilEnd(t, external.Start(t, narrow, nil).ClientURL(), 0)
	announcement := []byte{0: 0xff, 20: 5} // Of an answer with 5 bytes.
	if _, err := bus.Subscribe("ask", "", func(_, reply string, _ []byte) { _ = bus.Publish(reply, "other~kept", announcement) }); err != nil {
		t.Fatal(err)
	}
	for _, ctx := range bothContexts(t) {
		if got, err := bus.Request(ctx, "ask", nil); err != nil || !bytes.Equal(got, announcement) {
			t.Errorf("Request() = %v, %v; want the answer as it is", got, err)
		}
	}
}

func TestServe_answersMoreThanMaxPayloadIfTheClientTakesIt(t *testing.T) {
	t.Parallel()
	url := external.Start(t, narrow, nil).ClientURL()
	service, list := dialUntilEnd(t, url, 0), bytes.Repeat([]byte("actor "), 50_000)
	endpoints := map[string]func([]byte) ([]byte, error){"list": func([]byte) ([]byte, error) { return list, nil }}
	if _, err := service.Serve(transport.ServiceConfig{Name: "s", Version: "1.0.0", Prefix: "api", Endpoints: endpoints}); err != nil {
		t.Fatal(err)
	}
	bustest.Flush(t, service)
	if got, err := dialUntilEnd(t, url, 0).Request(testkit.Soon(t), "api.list", nil); err != nil || !bytes.Equal(got, list) {
		t.Errorf("a bus gets %d bytes, or %v", len(got), err)
	}
	plain, err := nats.Connect(url)
	if err != nil {
		t.Fatal(err)
	}
	defer plain.Close()
	if m, err := plain.RequestWithContext(testkit.Soon(t), "api.list", nil); err != nil || m.Header.Get("Nats-Service-Error-Code") != "413" {
		t.Errorf("a plain client gets %v, or %v", m, err)
	}
}
