package runopt_test

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

func TestCheck_namesTheWrongOption(t *testing.T) {
	t.Parallel()
	list := runopt.ListID(nil)
	for want, o := range map[string]runopt.Options{
		"a priority must":     {Priority: runopt.MaxPriority + 1},
		"a priority must be":  {Priority: -runopt.MaxPriority - 1},
		"a run can replace":   {Replace: true},
		"a label may":         {Label: strings.Repeat("x", 256)},
		"a label must be UTF": {Label: "\xff"},
		"a group must be one": {Group: "a\nb"},
		"retries":             {Retries: new(-1)},
		"retry-on":            {RetryOn: 1 << 7},
		"retry-delay":         {RetryDelay: -1},
		"deploy-wait":         {DeployWait: runopt.MaxDelay + 1},
		"lost-after":          {LostAfter: time.Second},
		"delay:":              {Delay: runopt.MaxDelay + 1},
		"delay and at":        {Delay: 1, At: time.Now()},
		"at":                  {At: time.Unix(1<<40, 0)},
		"expires:":            {ExpiresIn: -1},
		"expires is":          {ExpiresIn: 1, ExpiresAt: time.Now()},
		"unique:":             {Unique: "a\nb"},
		"unique-while":        {UniqueWhile: runopt.WhileWaiting},
		"after-any":           {AfterAny: true},
		"after-tree":          {After: list, AfterTree: true},
		"after takes":         {After: list, AfterList: make([]identity.UUID, runopt.MaxList+1)},
	} {
		if err := o.Check(); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("got %v, want an error that begins with %q", err, want)
		}
	}
}

func TestPlain_hasTheSameRangesAndNamesItsFields(t *testing.T) {
	t.Parallel()
	for beyond := range time.Duration(2) {
		for _, tt := range []struct {
			field string
			plain runopt.Plain
		}{
			{"Retries", runopt.Plain{Retries: runopt.MaxRetries + int(beyond)}},
			{"RetryDelay", runopt.Plain{RetryDelay: runopt.MaxDelay + beyond}},
			{"ExpiresIn", runopt.Plain{ExpiresIn: runopt.MaxDelay + beyond}},
			{"LostAfter", runopt.Plain{LostAfter: runopt.MinLostAfter - beyond}},
			{"LostAfter", runopt.Plain{LostAfter: runopt.MaxLostAfter + beyond}},
			{"Timeout", runopt.Plain{Timeout: -beyond}},
			{"RetryOn", runopt.Plain{RetryOn: runopt.OnAny.String() + strings.Repeat(",", int(beyond))}},
		} {
			_, err := tt.plain.Parse()
			if (err != nil) != (beyond > 0) || err != nil && !strings.Contains(err.Error(), tt.field) {
				t.Errorf("%s, %d beyond its range: %v", tt.field, beyond, err)
			}
		}
	}
}

func TestSet_takesADurationOrATimeWithItsZoneForExpires(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]bool{"2d": true, "2030-01-31T09:00:00+01:00": true, "0s": false, "-1h": false, "2030-01-31T09:00:00": false} {
		var o runopt.Options
		if err := o.Set("expires", text); (err == nil) != want || want && (o.ExpiresIn > 0) != o.ExpiresAt.IsZero() {
			t.Errorf("%q gives %v, %v, %v", text, o.ExpiresIn, o.ExpiresAt, err)
		}
	}
}

// The texts of requests and schedules must carry every value that an option can have.
func FuzzSet_isReversedByText(f *testing.F) {
	for _, text := range []string{"lost, error,timeout,drained", "0", "7", "0s", "1.118s", "6d", "never", "false", "waiting", "open", "2030-01-31T09:00:00.5+01:00"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for _, name := range slices.Concat(runopt.PlanNames, []string{"timeout", "lost-after"}) {
			var o, again runopt.Options
			if o.Set(name, text) != nil {
				continue
			}
			if err := again.SetAll(name, o.Text(name)); err != nil || !reflect.DeepEqual(again, o) {
				t.Errorf("%s %q comes back as %+v, %v; want %+v", name, text, again, err, o)
			}
		}
	})
}
