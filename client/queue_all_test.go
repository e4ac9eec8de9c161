//go:build unix

package client_test

import (
	"reflect"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit"
)

func (p path) queueAll(t *testing.T) {
	runs := []cluster.NewRun[any]{{Arg: "a"}, {Arg: 10.0}, {Arg: "b"}, {Arg: "c", Options: options{Timeout: -1}}, {Arg: 2.0}, {Arg: nil}}
	first, _ := echo.QueueAll(testkit.Soon(t), p.named("jobs"), runs) // The repeat has the same error.
	again, err := echo.QueueAll(testkit.Soon(t), p.named("jobs"), runs)
	wantIs(t, wantAs[*cluster.QueueAllError](t, err, "1 of 6").Errs[3], cluster.ErrMisuse)
	for _, i := range []int{0, 1, 2, 4, 5} {
		equal(t, again[i].ID(), first[i].ID())
		want := must(outcome(t, echo, p.named("jobs"), runs[i].Arg, options{}))(t)
		if got := must(again[i].Wait(testkit.Soon(t)))(t); !reflect.DeepEqual(got, want) {
			t.Errorf("run %d has returned %#v, want %#v", i, got, want)
		}
	}
}
