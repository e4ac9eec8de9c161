package worker

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/tandem-actors/tandem/internal/base/gojson"
	"github.com/tandem-actors/tandem/internal/runproto/attempt"
)

// An AfterError is the first error of the work for which a run has waited.
type AfterError struct {
	ID        string // of the run that has not succeeded
	State     string // like "error" or "canceled"
	Message   string
	Type      string // of the error, in the language of its worker
	Canceller string

	_ [0]func()
}

// Error names the run, and says how it has ended.
func (e *AfterError) Error() string {
	return fmt.Sprintf("the earlier run %s has ended as %s: %s", e.ID, e.State, e.Message)
}

// Results returns the results of the work for which the run of ctx has waited: those of a
// list in its order, and those of a batch, or of the descendants in a tree, the oldest first.
// A run that has waited for nothing gets none.
//
// If that work has not succeeded, the error is an [*AfterError]. Any other error says why the
// results cannot be read, for example because the history has dropped one.
func Results[T any](ctx context.Context) ([]T, error) { return resultsOf[T](ctx, attempt.PartResults) }

// Result is like [Results], for the one run, or the root of the tree, that was waited for.
func Result[T any](ctx context.Context) (result T, err error) {
	all, err := resultsOf[T](ctx, attempt.PartResult)
	if err != nil {
		return result, err
	}
	if len(all) == 0 {
		return result, errors.New("worker: this job has waited for no run: queue it with After")
	}
	return all[0], nil
}

// AfterErr returns nil if the work for which the run of ctx has waited has succeeded, and
// otherwise an [*AfterError], or why that cannot be read. It reads no results.
func AfterErr(ctx context.Context) error {
	_, err := resultsOf[any](ctx, attempt.PartError)
	return err
}

func resultsOf[T any](ctx context.Context, part string) (all []T, err error) {
	err = readAfter(ctx, part, func() any {
		all = append(all, *new(T))
		return &all[len(all)-1]
	})
	if err != nil {
		return nil, err
	}
	return all, nil
}

// An afterLine is a line of the answer at the after_url of a call.
type afterLine struct {
	ID, State string
	Result    json.RawMessage
	End       bool
	Problem   *struct {
		Detail, Hint, Canceller string
		Type                    string `json:"error_type"`
	}
}

// err returns the error that l reports, or nil.
func (l *afterLine) err() error {
	switch p := l.Problem; {
	case p == nil:
		return nil
	case l.End:
		return errors.New("read the results of earlier work: " + strings.TrimSuffix(p.Detail+"; "+p.Hint, "; "))
	default:
		return &AfterError{ID: l.ID, State: l.State, Message: p.Detail, Type: p.Type, Canceller: p.Canceller}
	}
}

// readAfter decodes each result of part into the pointer that next returns.
func readAfter(ctx context.Context, part string, next func() any) error {
	j := JobOf(ctx)
	if j == nil {
		return errors.New("worker: only a job can read earlier work: pass the ctx of its endpoint")
	}
	// An error handler must not take an outage for a failure of work that has succeeded.
	if j.After == nil || part == attempt.PartError && j.After.State == "ok" {
		return nil
	}
	read, decode := attempt.ReadAfter(j.getAfter), gojson.Unmarshal
	if a := attempt.Of(ctx); a != nil && a.ReadAfter != nil {
		read, decode = a.ReadAfter, a.Decode
	}
	for count := 0; ; {
		page, err := read(ctx, part, count)
		if err == nil && !bytes.HasSuffix(page, []byte("\n")) {
			err = io.ErrUnexpectedEOF
		}
		if err != nil {
			return fmt.Errorf("read the results of earlier work: %w", err)
		}
		for text := range bytes.Lines(page) {
			line := afterLine{Result: []byte("null")}
			if err := json.Unmarshal(text, &line); err != nil {
				return fmt.Errorf("read the results of earlier work: %w", err)
			}
			if err := line.err(); err != nil || line.End {
				return err
			}
			if err := decode(line.Result, next()); err != nil {
				return fmt.Errorf("the result of the earlier run %s has another type: %w", line.ID, err)
			}
			count++
		}
	}
}

// getAfter implements [attempt.ReadAfter] for the job of a pool. It speaks HTTP/1.0 itself,
// because package net/http would double the size of every worker.
func (j *Job) getAfter(ctx context.Context, part string, from int) ([]byte, error) {
	host, path, ok := strings.Cut(strings.TrimPrefix(j.afterURL, "http://"), "/")
	if !ok {
		return nil, errors.New(cmp.Or(j.afterProblem, "the call names no address for them"))
	}
	conn, err := dialLoopback(host)
	if err != nil {
		return nil, fmt.Errorf("connect to the node at %s: %w", host, err)
	}
	defer conn.Close() //nolint:errcheck // The answer is complete, or has failed anyway.
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	const request = "GET /%s?part=%s&from=%d HTTP/1.0\r\nHost: %s\r\nAuthorization: Bearer %s\r\n\r\n"
	_, unsent := fmt.Fprintf(conn, request, path, part, from, host, j.afterToken)
	answer, unread := io.ReadAll(conn)
	if ctx.Err() != nil || unsent != nil || unread != nil {
		return nil, cmp.Or(context.Cause(ctx), unsent, unread)
	}
	head, body, _ := bytes.Cut(answer, []byte("\r\n\r\n"))
	if !bytes.HasPrefix(head, []byte("HTTP/1.0 200")) {
		return nil, fmt.Errorf("the node has refused: %.500s", body)
	}
	return body, nil
}
