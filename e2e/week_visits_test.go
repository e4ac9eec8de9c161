//go:build linux

package e2e_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"
)

// A weekVisit is the body of a request that concerns actors. Package week explains it.
type weekVisit struct {
	Kind, Key string
	Number    int
	Process   string
	Duration  time.Duration
}

// visitActors sends steady requests to the copies that are ready, until ctx is done.
func (s *weekSite) visitActors(ctx context.Context, r *rand.Rand) {
	var visitors sync.WaitGroup
	defer visitors.Wait()
	for beat := 0; ctx.Err() == nil; beat++ {
		time.Sleep(weekPace / 2)
		copies := s.withRole(weekCopy)
		path, v := drawWeekVisit(beat, r)
		if len(copies) > 0 {
			visitors.Go(func() { // The application answers within seconds.
				begun := time.Now()
				err := s.visit(copies[rand.IntN(len(copies))], path, v)
				if path == "add" {
					s.noteRequest("entities", begun, err)
				}
			})
		}
	}
}

func drawWeekVisit(beat int, r *rand.Rand) (path string, v weekVisit) {
	if beat%20 == 0 { // This starts an alarm again after a crash. Each of the two gets a call in ten seconds.
		return "arm", weekVisit{Key: strconv.Itoa(beat / 20 % 2)}
	}
	switch r.IntN(5) {
	case 0:
		v = weekVisit{Kind: "cart", Key: "busy"}
	case 1, 2:
		v = weekVisit{Kind: "cart", Key: strconv.Itoa(r.IntN(12))} // It is often idle.
	default:
		v = weekVisit{Kind: "account", Key: strconv.Itoa(r.IntN(12))}
	}
	if r.IntN(2) == 0 {
		return "add", v
	}
	if r.IntN(6) == 0 {
		v.Key = fmt.Sprint("new", beat)
	}
	v.Duration = time.Duration(1000+r.IntN(7000)) * time.Millisecond
	return "remind", v
}

// writeOn returns when a new entity of that kind has confirmed a write, and runs in p.
func (s *weekSite) writeOn(p *weekProcess, kind string) {
	s.await(p.id+" has a new "+kind, func() bool {
		return s.visit(p, "add", weekVisit{Kind: kind, Key: fmt.Sprint("own", s.numbers.Add(1)), Process: p.id}) == nil
	})
}

// beginUpload returns when p works on a request that takes so long. wait returns its result.
func (w *week) beginUpload(p *weekProcess, length time.Duration) (wait func() error) {
	var uploading sync.WaitGroup
	var err error
	uploading.Go(func() { err = w.visit(p, "upload", weekVisit{Duration: length}) })
	w.await("the upload begins", func() bool { return w.readDiary().has("upload", p.id) })
	return func() error { uploading.Wait(); return err }
}

// client returns the client of a visitor.
func (s *weekSite) client() *http.Client {
	transport := &http.Transport{DisableKeepAlives: true}
	if s.isStateless() {
		transport.DialContext = func(_ context.Context, _, addr string) (net.Conn, error) { return s.front.dial(addr) }
	}
	return &http.Client{Timeout: weekPatience, Transport: transport}
}

// visit sends a request to the copy p. Any goroutine may call it.
func (s *weekSite) visit(p *weekProcess, path string, v weekVisit) error {
	v.Number = int(s.numbers.Add(1))
	body, _ := json.Marshal(v) // It can always be encoded.
	response, err := s.client().Post("http://"+p.addr+"/"+path, "application/json", bytes.NewReader(body))
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = errors.New(string(text))
	}
	return err
}
