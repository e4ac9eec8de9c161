package observe

import (
	"fmt"
	"strings"
	"testing"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/telemetry"
)

func TestNameTable_keepsTheFirstNamesAndBoundsTheRest(t *testing.T) {
	t.Parallel()
	var names nameTable
	check := func(name, want string) {
		t.Helper()
		if got := names.short(name); got != want {
			t.Fatalf("%q becomes %q, want %q", name, got, want)
		}
	}
	for i := range maxNames {
		for family, name := range map[string]string{"shard-#": fmt.Sprint("shard-", i), "job-#": "job-" + identity.New().String()} {
			if i < maxNumbered {
				family = name
			}
			check(name, family)
		}
	}
	check("images", "images")
	for i := range maxNames {
		names.short(strings.Map(func(digit rune) rune { return digit - '0' + 'q' }, fmt.Sprint(i)))
	}
	check("late", telemetry.Other)
	check("entity:cart:ann", "entity:cart")
	names.declare("late")
	names.declare("shard-999")
	for _, name := range []string{"shard-0", "images", "late", "shard-999"} {
		check(name, name)
	}
}

func TestTracer_boundsTheEndpointsThatClientsQueue(t *testing.T) {
	t.Parallel()
	tracer, names := NewTracer(sdktrace.NewTracerProvider()), make(map[string]bool)
	for i := range 2 * maxNumbered {
		for _, what := range []string{telemetry.SpanAttempt, telemetry.SpanWait} {
			_, span := tracer.Start(t.Context(), what, "clerk", fmt.Sprint("guess-", i))
			names[span.(sdktrace.ReadOnlySpan).Name()] = true
		}
	}
	if len(names) != 2*(maxNumbered+1) || !names["attempt clerk/guess-#"] {
		t.Errorf("there are %d names", len(names))
	}
}

func TestSeriesBeside_takesNoSeriesFromAnActor(t *testing.T) {
	t.Parallel()
	m := &meter{series: make(map[string]*Series), kinds: make(map[string]bool)}
	for i := range 2 * maxKinds {
		m.SeriesBeside(fmt.Sprint("topic:", i))
	}
	for i := range 2 * maxKinds {
		name := fmt.Sprint("shard-", i)
		if s := m.SeriesOf(name); (s == m.series[name]) != (i < maxKinds) || s != m.SeriesBeside(name) {
			t.Errorf("%s has the series %v", name, s.attrs)
		}
	}
	if len(m.series) != 2*maxKinds+1 {
		t.Errorf("there are %d series", len(m.series))
	}
}

func TestSeriesOfOwn_takesTheRoomOfActorsLast(t *testing.T) {
	t.Parallel()
	m := &meter{series: make(map[string]*Series), kinds: make(map[string]bool)}
	for i := range maxKinds + 1 {
		name := fmt.Sprint("service-", i)
		if s := m.SeriesOfOwn(name); s != m.series[name] || len(m.kinds) != i/maxKinds {
			t.Errorf("%s has the series %v, and actors have lost the room for %d", name, s.attrs, len(m.kinds))
		}
	}
}
