package gateway

import (
	"errors"
	"io"
	"testing"

	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/link/fitness"
	"github.com/tandem-actors/tandem/internal/link/webcore"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

const mayLeave = webcore.HeaderFailover + ": true"

func cutOff() fitness.Verdict { return fitness.Verdict{Trouble: errors.New("it is cut off")} }

func TestTrouble_refusesOnlyWhatAnotherServerCanDo(t *testing.T) {
	t.Parallel()
	state := new(fitness.State)
	w := newWorld(t, Config{Fitness: state})
	const call, key = "POST /v1/actors/math/double", "Idempotency-Key: k"
	w.expect(200, "42", call, "21", mayLeave, key)
	w.expect(404, "actor-not-found", "POST /v1/actors/gone/run", "", mayLeave)
	state.Set(cutOff())
	w.expect(503, webcore.CodeCannotServe, call, "21", mayLeave)
	w.expect(503, webcore.CodeCannotServe, "GET /v1/runs", "", mayLeave)
	w.expect(503, webcore.CodeCannotServe, "POST /v1/actors/gone/run", "")
	w.expect(200, "42", call, "21")
	w.expect(200, "42", call, "21", mayLeave, key)
	w.expect(200, "", "GET /livez", "", mayLeave)
}

func TestTrouble_sendsAClientThatHasStayedAwayOnceAnotherServerWorks(t *testing.T) {
	t.Parallel()
	state := new(fitness.State)
	w := newRegistered(t, Config{Fitness: state})
	w.serveLender(pool.Config{Workers: 1}).borrow("")
	const later = webcore.HeaderFailover + ": " + webcore.FailoverLater
	verdict := cutOff()
	state.Set(verdict)
	w.expect(200, "42", "POST /v1/actors/math/double", "21", later)
	waiting := w.open("/v1/actors/lender/lend", `""`, "Accept: "+web.Lines, later)

	verdict.IsUnready = true
	state.Set(verdict)
	if f := waiting.nextEvent(); f.Problem == nil || !webcore.IsCannotServe(f.Problem) {
		t.Errorf("the call that waits gets %+v", f)
	}
	w.expect(503, webcore.CodeCannotServe, "POST /v1/actors/math/double", "21", later)
}

func TestTrouble_endsWaitsButNoWork(t *testing.T) {
	t.Parallel()
	state := new(fitness.State)
	w := newRegistered(t, Config{Fitness: state})
	working := w.serveLender(pool.Config{Workers: 1}).borrow("", mayLeave)
	const path, frames = "/v1/actors/lender/lend", "Accept: " + web.Lines
	leaving, staying := w.open(path, `""`, frames, mayLeave), w.open(path, `""`, frames)
	resp, _ := w.do("POST", path, `""`, "X-Tandem-Queue: true", "Prefer: respond-async")
	reader, err := w.client.Do(w.request("GET", resp.Header.Get("Location")+"/events", "", frames, mayLeave))
	if err != nil || reader.StatusCode != 200 {
		t.Fatal(resp, reader, err)
	}
	defer reader.Body.Close()

	state.Set(cutOff())
	if f := leaving.nextEvent(); f.Problem == nil || !webcore.IsCannotServe(f.Problem) {
		t.Errorf("the call that can leave gets %+v", f)
	}
	if _, err := io.ReadAll(reader.Body); err != nil {
		t.Errorf("the reader of the run was not dismissed: %v", err)
	}
	w.expect(200, "canceled", "DELETE "+resp.Header.Get("Location"), "")
	if f := working.finish("return"); f.Problem != nil {
		t.Errorf("the work that had begun ends with %v", f.Problem)
	}
	if f := staying.nextEvent(); f.Type != frameStarted {
		t.Errorf("the call that stays gets %+v", f)
	}
}
