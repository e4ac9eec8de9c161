package web

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// A fleet has a letter for each server: it works (w), is in trouble (t), refuses all requests (r), or is silent (s).
type fleet string

// RoundTrip answers a probe.
func (fleet) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Path == "s/readyz" {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	return &http.Response{Body: http.NoBody}, nil
}

// tries returns the servers that one request has tried, in upper case if it has asked to stay.
func (servers fleet) tries(t *testing.T, f *Failover) string {
	t.Helper()
	return servers.triesWith(t, f, false)
}

// triesOnceOneWorks is tries, but the servers in trouble know of one that works.
func (servers fleet) triesOnceOneWorks(t *testing.T, f *Failover) string {
	t.Helper()
	return servers.triesWith(t, f, true)
}

func (servers fleet) triesWith(t *testing.T, f *Failover, otherWorks bool) (tried string) {
	t.Helper()
	kinds := strings.Split(string(servers), "")
	f.Do(t.Context(), servers, kinds, func(try Try) Outcome {
		time.Sleep(time.Millisecond)
		kind := kinds[try.Server]
		if !try.MayLeave {
			kind = strings.ToUpper(kind)
		}
		tried += kind
		if kind == "T" && try.MayLeaveLater && otherWorks {
			return SentOn
		}
		return map[string]Outcome{"t": Refused, "r": Refused, "R": Refused, "s": Unreached, "S": Unreached}[kind]
	})
	return tried
}

func TestFailover_findsAServerThatWorksOrStays(t *testing.T) {
	t.Parallel()
	for servers, want := range map[fleet][]string{ // Two requests, and one after maxStay.
		"wt":  {"w", "w", "w"},
		"tw":  {"tw", "w", "w"},
		"tsw": {"tw", "w", "w"},
		"srw": {"srw", "w", "w"},
		"t":   {"ttttttT", "T", "ttttttT"},
		"tss": {"ttttttT", "T", "ttttttT"},
		"rt":  {"rtrtrtRT", "T", "trtrtrT"},
		"rs":  {"rrrrrrR", "R", "rrrrrrR"},
		"ss":  {"ss", "ss", "ss"},

		"sssssw": {"sw", "w", "w"}, // The others of a long list are asked at once.
	} {
		synctest.Test(t, func(t *testing.T) {
			f := new(Failover)
			got := []string{servers.tries(t, f), servers.tries(t, f)}
			time.Sleep(maxStay)
			if got = append(got, servers.tries(t, f)); !slices.Equal(got, want) {
				t.Errorf("%s: tried %q, want %q", servers, got, want)
			}
		})
	}
}

func TestFailover_searchesOnceMoreIfItIsSentOn(t *testing.T) {
	t.Parallel()
	for after, want := range map[fleet][]string{
		"ttw": {"Tttw", "w"},     // The second server does not get the request unasked: it may be a trial.
		"tss": {"TttttttT", "T"}, // The client cannot reach the one that works, and then stays.
	} {
		synctest.Test(t, func(t *testing.T) {
			f := new(Failover)
			fleet("ttt").tries(t, f)
			got := []string{after.triesOnceOneWorks(t, f), after.triesOnceOneWorks(t, f)}
			if !slices.Equal(got, want) {
				t.Errorf("%s: tried %q, want %q", after, got, want)
			}
		})
	}
}

func TestFailover_sendsACanceledRequestToNoFurtherServer(t *testing.T) {
	t.Parallel()
	for _, outcome := range []Outcome{Refused, Unreached} {
		ctx, cancel := context.WithCancel(t.Context())
		f, tries := new(Failover), 0
		f.Do(ctx, fleet("ww"), []string{"w", "w"}, func(Try) Outcome {
			tries++
			cancel()
			return outcome
		})
		if tries != 1 || f.First.Load() != 1 {
			t.Errorf("outcome %d: %d tries, and the next request begins at server %d", outcome, tries, f.First.Load())
		}
	}
}
