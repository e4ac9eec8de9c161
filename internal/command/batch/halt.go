package batch

import (
	"errors"
	"strconv"

	"github.com/tandem-actors/tandem/internal/base/lazy"
	"github.com/tandem-actors/tandem/internal/command/cli"
)

// A Halt says when a batch stops early, as --halt of GNU parallel does. The zero Halt never stops it.
type Halt struct {
	now       bool   // Running jobs are canceled. Otherwise they may finish.
	what      string // fail, success or done
	count     float64
	isPercent bool
}

var haltSyntax = lazy.Regexp(`^(now|soon),(fail|success|done)=([0-9]+|[0-9]+(?:\.[0-9]+)?%)$`)

// ParseHalt reads "never", or a rule like now,fail=1 or soon,fail=20%.
func ParseHalt(text string) (Halt, error) {
	switch text { // GNU parallel also takes numbers for these.
	case "never", "0":
		return Halt{}, nil
	case "1":
		text = "soon,fail=1"
	case "2":
		text = "now,fail=1"
	}
	m := haltSyntax().FindStringSubmatch(text)
	if m == nil {
		return Halt{}, errors.New("want never, or now or soon, a comma, and fail=N, success=N or done=N")
	}
	h, number := Halt{now: m[1] == "now", what: m[2]}, m[3]
	if h.isPercent = number[len(number)-1] == '%'; h.isPercent {
		number = number[:len(number)-1]
	}
	if h.count, _ = strconv.ParseFloat(number, 64); h.count == 0 || h.isPercent && h.count > 100 {
		return Halt{}, errors.New("want a number from 1 on, or a percentage up to 100%")
	}
	return h, nil
}

// A tally counts the jobs of a batch.
type tally struct {
	total             int // The jobs to run, without the skipped ones.
	succeeded, failed int
	canceled          int // Jobs that ended because the batch stopped.
}

// check reports whether the batch stops now that a job has ended with status, and with which exit code.
func (h Halt) check(t tally, status cli.Code) (code cli.Code, stops bool) {
	var count int
	switch h.what {
	case "fail":
		count = t.failed
	case "success":
		count = t.succeeded
	case "done":
		count = t.failed + t.succeeded
	default:
		return cli.OK, false
	}
	reached := float64(count)
	if h.isPercent {
		reached = reached * 100 / float64(t.total)
	}
	switch {
	case reached < h.count:
		return cli.OK, false
	case h.what == "success":
		return cli.OK, true
	case h.isPercent && h.what == "fail":
		return cli.Code(max(1, int(reached))), true
	case h.count == 1 && !h.isPercent:
		return status, true
	}
	return FailedCode(t.failed), true
}

// FailedCode returns the exit code that GNU parallel has for that many failed jobs: their number, or 101 for more than
// 100.
func FailedCode(failed int) cli.Code { return cli.Code(min(failed, 101)) }
