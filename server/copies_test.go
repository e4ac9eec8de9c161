//go:build linux

package server_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
	"github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/server"
)

// copies are the stateless copies of one test.
type copies struct {
	t     *testing.T
	cfg   server.Config
	notes string // Their directory.
	token string // Of a login. It is empty until watch.
}

func newCopies(t *testing.T) *copies {
	t.Helper()
	url := pgtest.URL(t)
	return &copies{t: t, cfg: server.Config{Secret: "0b7d41c6e95a4f38a2d3c87e16f0945b", Database: url, Listen: anyPort}, notes: notesOf(t, url)}
}

// startProcess starts a copy whose actor "late" never finishes a run, and does not wait for it.
func (c *copies) startProcess(env ...string) *process {
	c.t.Helper()
	return startMain(c.t, "server", append([]string{"TANDEM_SECRET=" + c.cfg.Secret, "TANDEM_DATABASE=" + c.cfg.Database}, env...)...)
}

// url waits until p is ready, and returns its URL.
func (p *process) url() string {
	p.t.Helper()
	return p.await(`(?s)dashboard  (https://\S+).*service ready`)
}

// watch gets the token with which the test asks the copies.
func (c *copies) watch(s *server.Server) {
	c.t.Helper()
	request := httpapi.TokenRequest{Kind: enroll.Login, Name: "test", Scopes: []keys.Scope{keys.Admin}}
	made, err := httpapi.LocalTokens{State: server.StateOf(s)}.MakeToken(testkit.Soon(c.t), request)
	noError(c.t, err)
	c.token = made.Text
}

// api returns a client of the copy at url.
func (c *copies) api(url string) *httpapi.Client {
	c.t.Helper()
	client, err := httpapi.NewClient(url)
	noError(c.t, err)
	client.Authorize(c.token)
	client.Trust(c.transport().TLSClientConfig)
	c.t.Cleanup(client.Close)
	return client
}

func (c *copies) transport() *http.Transport {
	pin, _ := enroll.PinIn(c.token)
	return enroll.PeerTransport(pin).(*http.Transport)
}

// probe returns an error unless url answers with the status 200.
func (c *copies) probe(url string) error {
	request, err := http.NewRequestWithContext(c.t.Context(), http.MethodGet, url, http.NoBody)
	noError(c.t, err)
	request.Header.Set("Authorization", "Bearer "+c.token)
	answer, err := c.transport().RoundTrip(request)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(answer.Body)
		return fmt.Errorf("%s: %s: %s", url, answer.Status, text)
	}
	return nil
}

// areWell waits until each of the copies at urls lists exactly these, and finds no problem.
func (c *copies) areWell(urls ...string) {
	c.t.Helper()
	for _, url := range urls {
		api := c.api(url)
		testkit.Retry(c.t, func() error {
			list, listErr := api.Servers(c.t.Context())
			reach, reachErr := api.Reach(c.t.Context())
			var up []string
			for _, s := range list.Servers {
				if s.State == httpapi.ServerUp && slices.Contains(urls, "https://"+s.Address) {
					up = append(up, s.Name)
				}
			}
			isListRight := len(up) == len(urls) && len(list.Servers) == len(urls) && list.Leader != ""
			if !isListRight || list.Advice != "" || len(reach.Problems) > 0 {
				return fmt.Errorf("%s lists %+v and finds %q, want %v: %w", url, list.ServerList, reach.Problems, urls, errors.Join(listErr, reachErr))
			}
			return errors.Join(reachErr, c.probe(url+"/readyz"), c.probe(url+"/healthz"))
		})
	}
}

func (c *copies) haveRows(n int) {
	c.t.Helper()
	testkit.Retry(c.t, func() error {
		if rows := pgtest.Exec(c.t, c.cfg.Database, "SELECT string_agg(name, ' ') FROM tandem_copies"); len(strings.Fields(rows)) != n {
			return fmt.Errorf("the table has the copies %q, want %d", rows, n)
		}
		return nil
	})
}

func TestCopies_startTogetherAndScaleToZeroAndBack(t *testing.T) {
	t.Parallel()
	c := newCopies(t)
	all, errs := make([]*server.Server, 3), make([]error, 3)
	var wg sync.WaitGroup
	for i := range all {
		wg.Go(func() {
			if all[i], errs[i] = server.Start(testkit.Soon(t), c.cfg); errs[i] == nil {
				t.Cleanup(func() { noError(t, all[i].Close()) })
			}
		})
	}
	wg.Wait()
	noError(t, errors.Join(errs...))
	c.watch(all[0])
	c.areWell(all[0].URL(), all[1].URL(), all[2].URL())
	_, err := all[1].Node().Spawn(t.Context(), "greeter", Greet.Serve(greet))
	noError(t, err)
	queueGreeting(t, all[2].Node().Named("greeter"))

	noError(t, errors.Join(all[0].Close(), all[1].Close()))
	c.areWell(all[2].URL())
	waiting, err := Greet.Queue(testkit.Soon(t), all[2].Node().Named("greeter"), "Ann", cluster.RunOptions{})
	noError(t, err)
	noError(t, all[2].Close())

	next := start(t, c.cfg)
	awaitGreeting(t, next.Node().Named("greeter"), waiting.ID())
	c.areWell(next.URL())
	c.haveRows(1)
	testkit.Retry(t, func() error {
		found, err := next.Node().Internal(door.Key{}).Journal().FindRuns(t.Context(), journal.RunQuery{ID: waiting.ID(), Limit: 1})
		if len(found.Runs) == 0 || found.Runs[0].LostAfter != 5*time.Minute {
			return errors.Join(err, fmt.Errorf("got %+v, want a run with the lease of an ephemeral machine", found.Runs))
		}
		return nil
	})
}

func TestCopies_aNewcomerThatIsNotReachedFails(t *testing.T) {
	t.Parallel()
	c := newCopies(t)
	old := start(t, c.cfg)
	c.watch(old)
	unused := netip.MustParseAddrPort(anyPort).Addr().As4()
	unused[1] |= 64 // No process has such a high id.
	wrong := c.cfg
	wrong.Advertise = netip.AddrFrom4(unused).String()
	testkit.Retry(t, func() error { // On a busy machine, the old copy may seem dead.
		s, err := server.Start(testkit.Soon(t), wrong)
		if err == nil {
			return errors.Join(errors.New("it has started"), s.Close())
		}
		if text := err.Error(); !errors.Is(err, cluster.ErrUnreachable) || !strings.Contains(text, wrong.Advertise) || !strings.Contains(text, "TANDEM_ADVERTISE") {
			t.Errorf("got %v, want the address and what to do", err)
		}
		return nil
	})
	c.areWell(old.URL())
	c.haveRows(1)
}

func TestCopies_newOnesSettleTheRunsOfThoseThatWereKilled(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	c := newCopies(t)
	killed := []*process{c.startProcess("TANDEM_LOST_AFTER=10s"), c.startProcess("TANDEM_LOST_AFTER=10s")}
	killed[0].url()
	killed[1].url()
	sender := start(t, c.cfg)
	c.watch(sender)
	var ids []string
	for range 2 { // The second waits for the first.
		run, err := Greet.Queue(testkit.Soon(t), sender.Node().Named("late"), "Ann", cluster.RunOptions{Group: "g", Retries: 5, RetryOn: "lost,error", RetryDelay: time.Second})
		noError(t, err)
		ids = append(ids, run.ID())
	}
	testkit.Eventually(t, "the first run works", func() bool {
		return strings.Contains(killed[0].await("(?s).*")+killed[1].await("(?s).*"), `"msg":"begun"`)
	})
	noError(t, sender.Close())
	for _, p := range killed {
		noError(t, p.Process.Kill())
	}

	next := start(t, c.cfg)
	_, err := next.Node().Spawn(t.Context(), "late", Greet.Serve(greet))
	noError(t, err)
	for _, id := range ids {
		awaitGreeting(t, next.Node().Named("late"), id)
	}
	c.areWell(next.URL())
	c.haveRows(1)
	testkit.Eventually(t, "the notes of the dead copies are gone, also of the idle one", func() bool {
		left, err := filepath.Glob(filepath.Join(c.notes, "*.notes"))
		return err == nil && len(left) == 1
	})
}

func TestCopies_oneServesAloneAndTakesBackThoseThatReturn(t *testing.T) {
	t.Parallel()
	testkit.SkipIfShort(t)
	c := newCopies(t)
	proxied, proxy := pgtest.Proxy(t, c.cfg.Database)
	frozen, killed := c.startProcess("TANDEM_DATABASE="+proxied), c.startProcess()
	frozen.url()
	killed.url()
	stays := start(t, c.cfg)
	c.watch(stays)
	c.areWell(stays.URL(), frozen.url(), killed.url())

	noError(t, errors.Join(frozen.Process.Signal(syscall.SIGSTOP), killed.Process.Kill()))
	c.areWell(stays.URL())
	queueGreeting(t, stays.Node().Named("greeter"))
	c.haveRows(1)

	noError(t, frozen.Process.Signal(syscall.SIGCONT))
	c.areWell(stays.URL(), frozen.url())

	proxy.Stall() // It reaches the other copy, but not the database.
	testkit.Eventually(t, "load balancers avoid it", func() bool { return c.probe(frozen.url()+"/readyz") != nil })
	queueGreeting(t, stays.Node().Named("greeter"))
	testkit.Retry(t, func() error { return c.probe(stays.URL() + "/readyz") })
	proxy.Cut()
	c.areWell(stays.URL(), frozen.url())
}
