package compat_test

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/job/compat"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/transport"
)

type busFunc func(ctx context.Context, subject string, data []byte) ([]byte, error)

func (f busFunc) Request(ctx context.Context, subject string, data []byte) ([]byte, error) {
	return f(ctx, subject, data)
}

// A requestBus is a bus that only sends requests.
type requestBus struct {
	journal.Bus
	request busFunc
}

func (b requestBus) Request(ctx context.Context, subject string, data []byte) ([]byte, error) {
	return b.request(ctx, subject, data)
}

func TestHasOldRegistrars_needsProof(t *testing.T) {
	t.Parallel()
	nobody, silence := fault.ErrUnreachable, context.DeadlineExceeded
	for name, answers := range map[string]map[string][]error{
		"old":                 {"queue": {nobody, nobody}, "list": {nil, nil}},
		"current":             {"queue": {nil, nil}, "list": {nil, nil}},
		"no dispatcher":       {"queue": {silence, silence}, "list": {nil, nil}},
		"in a user's program": {"queue": {nobody, nobody}, "list": {nobody, nobody}},
		"starting":            {"queue": {nobody, silence}, "list": {nil, nil}},
		"with owners":         {"owner": {nil}},
		"stopping":            {"queue": {nobody, nobody}, "list": {nil, nobody}},
	} {
		synctest.Test(t, func(t *testing.T) {
			bus := busFunc(func(_ context.Context, subject string, _ []byte) ([]byte, error) {
				_, api, _ := strings.Cut(subject, ".api.")
				if _, rest, ok := strings.Cut(subject, ".reg.in."); ok {
					api, _, _ = strings.Cut(rest, ".")
				}
				if api == "owner" && answers[api] == nil {
					return nil, nobody
				}
				err := answers[api][0]
				answers[api] = answers[api][1:]
				return nil, err
			})
			if got := compat.HasOldRegistrars(t.Context(), requestBus{request: bus}, "", identity.New()); got != (name == "old") {
				t.Errorf("%s: got %t", name, got)
			}
		})
	}
}

func TestCallers_refusesOnlyANodeThatAnswersWithAnOldVersion(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		bus := transport.NewMemory().Attach()
		defer bus.Close()
		node := identity.NodeID{Name: "alice", UUID: identity.New()}
		current := compat.Callers{Bus: bus}
		if err := current.Check(t.Context(), node); err != nil {
			t.Errorf("without an answer: %v", err)
		}
		client, err := discovery.Join(t.Context(), discovery.ClientConfig{Bus: bus, Node: node})
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close(t.Context())
		if err := current.Check(t.Context(), node); err != nil {
			t.Errorf("with a version: %v", err)
		}
		const emptyText = 0x60 // In CBOR.
		encode := func(version string) []byte { return append([]byte{emptyText + byte(len(version))}, version...) }
		// Services exist since 0.6.0, and may stay at that release.
		for version, isRefused := range map[string]bool{"": true, "0.4.0": true, "0.5.0": true, "0.6.0": false} {
			old := compat.Callers{Bus: busFunc(func(ctx context.Context, subject string, data []byte) ([]byte, error) {
				answer, err := bus.Request(ctx, subject, data)
				return bytes.ReplaceAll(answer, encode(release.Version), encode(version)), err
			})}
			for range 2 {
				if err := old.Check(t.Context(), node); strings.Contains(fmt.Sprint(err), "alice is of a release before") != isRefused {
					t.Errorf("with the version %q: %v", version, err)
				}
			}
		}
	})
}
