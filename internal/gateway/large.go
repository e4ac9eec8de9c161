package gateway

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/gateway/budget"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/large"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// This file passes the large argument and the large result of a call on while they arrive. See package large.

// startTime is how long a client may take for the start of a large argument. A slower one would keep a worker waiting, so
// its argument is read whole first.
//
// Limit (gateway): Time for the first MiB of a [large argument](#large-bodies): {}. The gateway reads all of it before the
// job gets a worker.
const startTime = 100 * time.Millisecond

// isRepeatable reports whether a run or a key outlasts the request. Both need its values whole.
func (in *runInput) isRepeatable() bool {
	isRun := in.mode.Unattended > 0 || in.mode.Queue || in.mode.Run != identity.UUID{}
	return isRun || in.Key != ""
}

// mayStream reports whether the argument of r may be passed on while it arrives. The gateway then has no copy for another
// worker, so the client must have agreed to send it again.
func (g *Gateway) mayStream(r *http.Request, in *runInput, maxMessage int) bool {
	if g.cfg.Values == nil || in.Type != web.Bytes {
		return false
	}
	if !in.Resend || in.isRepeatable() {
		return false
	}
	if in.From == "worker" || in.Kill { // The upload must not use up the time of the work, nor get a worker killed.
		return false
	}
	return r.ContentLength > large.Min && r.ContentLength <= min(g.cfg.MaxBody, int64(maxMessage))
}

// An arrival is an argument that is passed on while it arrives. The methods do nothing for a nil *arrival.
type arrival struct {
	value *large.Value
	wg    sync.WaitGroup
	err   error // why the body has not arrived; valid after wait
}

// beginUpload reads the start of the body of r into b. If the client is fast, the rest goes to to.upload, which the caller
// must finish. Otherwise b gets all of it.
func (b *body) beginUpload(to *reply, r *http.Request) error {
	from, err := b.Open(to.w, r, costBytes)
	if err != nil {
		return err
	}
	began := time.Now()
	start, err := from.ReadStart()
	if err != nil {
		return from.Close(err)
	}
	if time.Since(began) > b.g.startTime {
		return from.Close(from.ReadRest(start))
	}
	b.Data = start
	u := &arrival{value: large.New(int(r.ContentLength))}
	to.upload = u
	wait := large.MaxWait
	if timeout, _, _ := web.RequestTimeout(r.Header); timeout > 0 { // A client stops sending when its time is up.
		wait = max(1, min(wait, timeout/4))
	}
	u.wg.Go(func() { u.receive(to.j, start, from, wait) }) // Ends with the body, whose pace is limited.
	return nil
}

// receive fills u.value with start and the rest of the body, and cancels j if the body breaks off. It reads to the end
// even if the job has ended, because clients expect no answer before that. wait is that of [large.Sender].
func (u *arrival) receive(j *job.Job, start []byte, from *budget.Upload, wait time.Duration) {
	broken := func(err error) error {
		if err != nil && !errors.Is(err, io.EOF) {
			u.err = err
			j.Cancel(j.Cause(err)) // This comes first, so that the job does not count as failed.
		}
		return err
	}
	rest := readerFunc(func(buf []byte) (int, error) {
		n, err := from.Read(buf)
		return n, broken(err)
	})
	reserve := func(size int) error { return broken(from.Resize(int64(size))) }
	err := u.value.Fill(context.Background(), io.MultiReader(bytes.NewReader(start), rest), large.Sender{Wait: wait, Reserve: reserve})
	if err != nil && u.err == nil { // The job has ended, and its error is the answer.
		_, err = io.Copy(io.Discard, from)
	}
	_ = from.Close(err) // It returns the same.
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(buf []byte) (int, error) { return f(buf) }

// wait returns when the body has ended.
func (u *arrival) wait() {
	if u != nil {
		u.wg.Wait()
	}
}

// finish drops the argument, waits for the end of the body, and returns why that is incomplete. It may be called twice.
func (u *arrival) finish() error {
	if u == nil {
		return nil
	}
	u.value.Close()
	u.wait()
	return u.err
}

// mayDownload reports whether a result of bytes is the whole rest of the answer, so that it may be written while it
// arrives.
func (c *call) mayDownload() bool {
	in, kind := c.in, c.to.kind
	if in.isRepeatable() || c.work.Logs != nil {
		return false
	}
	return kind == web.Frames || kind == "" && in.wantsBytes()
}

// A download is a result that is written to the client while it arrives.
type download struct {
	value     *large.Value
	succeeded chan bool // gets whether the work has succeeded
	wg        sync.WaitGroup
	err       error // why the client has not got all of it; valid after finish
}

var errWithdrawn = errors.New("the work has failed")

// beginDownload starts to write the result v to the client, for [job.Work].Download. The last bytes wait for the end of
// the work, which may still fail. The answer then breaks off.
func (c *call) beginDownload(v *large.Value) {
	to := c.to
	d := &download{value: v, succeeded: make(chan bool, 1)}
	c.download = d
	left := v.Size()
	write := func(part []byte) error {
		if left -= len(part); left == 0 && !<-d.succeeded {
			return errWithdrawn
		}
		if !to.hasRaw {
			to.upload.wait()
			to.end(&answer{kind: web.Bytes, unsent: v.Size()})
			to.hasRaw = true
		}
		err := to.writeRaw(part)
		if err != nil {
			to.j.Cancel(err) // The client is gone or does not read.
		}
		return err
	}
	d.wg.Go(func() { d.err = v.Copy(context.Background(), write) }) // Ends after finish, or with the client.
}

// finish tells d how the work has ended, waits until the client has the result, and returns why it has not. After a
// failure, the rest is not sent. d may be nil.
func (d *download) finish(hasSucceeded bool) error {
	if d == nil {
		return nil
	}
	d.succeeded <- hasSucceeded
	if !hasSucceeded {
		d.value.Close()
	}
	d.wg.Wait()
	return d.err
}
