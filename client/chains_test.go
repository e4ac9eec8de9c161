//go:build unix

package client_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/testkit"
)

func (p path) chains(t *testing.T) {
	ctx, jobs := testkit.Soon(t), p.named("jobs")
	small := must(raw.Queue(ctx, jobs, make([]byte, 1), options{}))(t).ID()
	large := must(raw.Queue(ctx, jobs, make([]byte, 400_000), options{}))(t).ID() // As JSON, it exceeds a record.
	for want, after := range map[string][]string{
		"[]": nil, "[1]": {small}, "[1 400000 1]": {small, large, small},
		fmt.Sprint(slices.Repeat([]int{1}, 101)): slices.Repeat([]string{small}, 101),
	} {
		equal(t, fmt.Sprint(must(outcome(t, gather, jobs, cluster.None{}, options{After: after}))(t)), want)
	}

	first := must(hang.Queue(ctx, jobs, t.Name(), options{}))(t)
	handler := testkit.Receive(t, "the first step", p.hanging(t.Name()))
	anyEnd := options{After: []string{small, first.ID()}, AfterAny: true}
	last := must(gather.Queue(ctx, jobs, cluster.None{}, anyEnd))(t)
	wantIs(t, last.CancelChain(ctx, errors.New("typo")), nil)
	wantIs(t, handler.Err(), context.Canceled)
	wantAs[*cluster.Canceled](t, errOf(last.Wait(ctx)), "typo")
	wantAs[*cluster.RemoteError](t, errOf(outcome(t, gather, jobs, cluster.None{}, anyEnd)), first.ID()+" has ended as canceled")
}
