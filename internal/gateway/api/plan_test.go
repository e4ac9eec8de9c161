package api

import (
	"net/http"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/codec/tagged"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// headersOf returns the headers of the request from which the framework would have filled h.
func headersOf(h PlanHeaders) http.Header {
	all := http.Header{}
	for field, v := range reflect.ValueOf(h).Fields() {
		if name := field.Tag.Get("header"); name != "" && !v.IsZero() {
			all.Set(name, v.String())
		}
	}
	return all
}

func TestPlan_eachHeaderQueuesAndChangesTheSpecAndTheHash(t *testing.T) {
	t.Parallel()
	id, noon := identity.New(), time.Date(2100, 1, 1, 12, 0, 0, 0, time.UTC)
	hashes := map[string]bool{"": true}
	for plan, options := range map[PlanHeaders]runopt.Options{
		{Retries: "0"}:                            {Retries: new(0)},
		{RetryOn: "error"}:                        {RetryOn: runopt.OnError},
		{RequeueOnDrain: "true"}:                  {RequeueOnDrain: new(true)},
		{RequeueOnDrain: "false"}:                 {RequeueOnDrain: new(false)},
		{Unique: "a%20b", UniqueWhile: "waiting"}: {Unique: "a b", UniqueWhile: runopt.WhileWaiting},
		{RetryDelay: "0.5"}:                       {RetryDelay: time.Second / 2},
		{DeployWait: "10m"}:                       {DeployWait: 10 * time.Minute},
		{DeployWait: "0"}:                         {DeployWait: -1},
		{Delay: "60"}:                             {Delay: time.Minute},
		{At: "2100-01-01T13:00:00+01:00"}:         {At: noon},
		{Expires: "1m"}:                           {ExpiresIn: time.Minute},
		{Expires: "2100-01-01T12:00:00Z"}:         {ExpiresAt: noon},
		{Unique: "a%20b"}:                         {Unique: "a b"},
		{After: id.String()}:                      {After: id},
		{AfterTree: id.String()}:                  {After: id, AfterTree: true},
		{After: id.String(), AfterAny: "true"}:    {After: id, AfterAny: true},
	} {
		h := Headers{PlanHeaders: plan}
		m, err := h.Mode(headersOf(plan), true)
		want := job.Spec{Options: options, Unattended: runs.Forever}
		if err != nil || !m.Queue || !reflect.DeepEqual(m.Spec, want) || !want.NeedsQueue() {
			t.Errorf("%+v gives %+v, %v, want the queued run %+v", plan, m.Spec, err, want)
		}
		var hash strings.Builder
		m.AddTo(&hash, "pool", "")
		if hashes[hash.String()] {
			t.Errorf("%+v has the hash of another request", plan)
		}
		hashes[hash.String()] = true
	}
}

// Stores keep the hashes of requests from clients that have sent the values of the preset.
func TestAddTo_writesAPresetAsItsValues(t *testing.T) {
	t.Parallel()
	text := func(o runopt.Options, actor string) string {
		var hash strings.Builder
		(&Mode{Spec: job.Spec{Options: o}, Queue: true}).AddTo(&hash, actor, tagged.FormatGo)
		return hash.String()
	}
	values := runopt.Options{
		Retries: new(25), RetryOn: runopt.OnError | runopt.OnDrained | runopt.OnLost, RequeueOnDrain: new(true), LostAfter: 45 * time.Second,
	}
	withWait := values
	withWait.DeployWait = time.Hour
	for i, c := range []struct {
		actor       string
		now, stored runopt.Options
	}{
		{"pool", runopt.Options{AtLeastOnce: new(true)}, withWait},
		{"pool", runopt.Options{AtLeastOnce: new(false)}, runopt.Options{Retries: new(0), RequeueOnDrain: new(false)}},
		{"entity:cart:7", runopt.Options{AtLeastOnce: new(true)}, values},
		{"entity:cart:7", runopt.Options{}, runopt.Options{Retries: new(0)}},
	} {
		if got, want := text(c.now, c.actor), text(c.stored, c.actor); got != want {
			t.Errorf("case %d: got %q, want %q", i, got, want)
		}
	}
}

func TestPlan_describesEachHeaderThatItReads(t *testing.T) {
	t.Parallel()
	described := map[string]bool{}
	for field := range reflect.TypeFor[PlanHeaders]().Fields() {
		described[field.Tag.Get("header")] = true
	}
	for _, name := range planNames {
		if !described[name] {
			t.Errorf("the description of the API lacks %s", name)
		}
	}
}
