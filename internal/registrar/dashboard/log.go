package dashboard

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

// showLog returns the part of a run's log that follows the position in the parameter after. Without that parameter, it
// returns the tail of the log. The parameter attempt selects an earlier attempt.
func (d *Dashboard) showLog(r *http.Request, u user) (excerpt, error) {
	after, attempt := r.URL.Query().Get("after"), r.URL.Query().Get("attempt")
	q := cacheKeyOf(r, u, after+" "+attempt)
	at, err := parsePosition(after)
	if err != nil {
		return excerpt{}, badFilter("after: %v", err)
	}
	return loadCached(r.Context(), d.logCache, q, func(ctx context.Context) (excerpt, error) {
		run, err := d.resolverFor(u).Run(q.id)
		if err != nil {
			return excerpt{}, err
		}
		n, err := earlierAttempt(&run, attempt)
		if err != nil {
			return excerpt{}, err
		}
		return d.readLog(ctx, run, n, excerpt{Pieces: []piece{}, After: at, isTail: after == ""})
	})
}

// readLog fills e with the output that an earlier attempt of run has, or the latest if attempt is zero. It does not wait
// for more. If the run's node is known to be unresponsive, e gets what that has saved, and says why.
func (d *Dashboard) readLog(ctx context.Context, run journal.Run, attempt int, e excerpt) (excerpt, error) {
	if attempt == 0 && run.IsSilent() {
		e.Doubt = run.Reason
	}
	if attempt == 0 && run.State == journal.RunQueued {
		return e, nil
	}
	// Frames are numbered across attempts. The excerpt needs this offset to tell whether it starts at the beginning.
	e.framesBefore = runs.FramesBefore(&journal.Run{Attempt: cmp.Or(attempt, run.Attempt)})
	v := runs.View{After: e.After.seq, Attempt: attempt}
	if e.isTail {
		v.Tail = new(uint64(tailLines))
	}
	format := d.formatterFor(run)
	add := func(f runs.Frame) error { return e.add(f.Shown(format)) }
	var end runs.End
	err := d.cfg.WithNode(ctx, func(n *cluster.Node) (err error) {
		end, err = runs.Attacher{Node: n}.Peek(ctx, run, v, runs.Reader{Frame: add, Gap: e.addGap})
		return err
	})
	switch {
	case errors.Is(err, errFull):
		// The excerpt reached its size limit, and the page must ask for the rest.
		e.More = true
	case err != nil:
		return e, fmt.Errorf("read the log of run %s: %w", journal.Short(run.ID), err)
	case end.Run.IsOver():
		// The log is complete, unless the run was lost together with its last output.
		e.finish(runs.MayLackEnd(&end.Run))
	}
	return e, nil
}

// The lines that stand for what a saved log lacks.
const (
	lineGone = "[a part of the output is no longer kept]\n"
	lineLost = "[the end of the output may be missing, because the work was lost]\n"
)

// saveLog sends all kept output of a run as a download. The parameter attempt selects an earlier attempt. The headers
// are set at the first write, so that an early failure can still become an error response. Later failures and missing
// output are noted in the file, each on a line of its own.
func (d *Dashboard) saveLog(w http.ResponseWriter, r *http.Request, u user) error {
	run, release, err := d.beginDownload(r, u)
	if err != nil {
		return err
	}
	defer release()
	// Read only the output that exists now, including what a function printed.
	v := runs.View{NoFollow: true, Logs: true}
	attempt := r.URL.Query().Get("attempt")
	if v.Attempt, err = earlierAttempt(&run, attempt); err != nil {
		return err
	}
	if attempt != "" { // Otherwise a run that waits for its retry would give the output of its previous attempt.
		v.Attempt = cmp.Or(v.Attempt, run.Attempt)
	}
	hasHeaders, isMidLine := false, false
	write := func(text []byte) error {
		if !hasHeaders {
			hasHeaders = true
			setAttachment(w, &run, "text/plain; charset=utf-8", "log.txt")
		}
		if len(text) > 0 {
			isMidLine = !bytes.HasSuffix(text, []byte("\n"))
		}
		_, err := w.Write(text)
		return err
	}
	note := func(line string) error {
		if isMidLine {
			_, _ = io.WriteString(w, "\n") // If it fails, so does the next write.
		}
		return write([]byte(line))
	}
	// The request's context is not used, because its end would count as a cancel in the cluster. If the browser
	// disconnects, the next write fails and ends the read.
	ctx, stop := context.WithTimeout(d.lifetime, longAction)
	defer stop()
	format := d.formatterFor(run)
	end, err := d.attach(ctx, run, v, runs.Reader{
		Frame: func(f runs.Frame) error { return write(f.Shown(format).Text()) },
		Gap:   func(_, _ uint64) error { return note(lineGone) },
	})
	switch {
	case err != nil && !hasHeaders:
		return fmt.Errorf("read the log of run %s: %w", journal.Short(run.ID), err)
	case err != nil:
		_ = note(fmt.Sprintf("[the rest could not be read: %v]\n", err)) // The browser is gone if these fail.
	case runs.MayLackEnd(&end.Run):
		_ = note(lineLost)
	default:
		// Set the headers even if the log is empty.
		_ = write(nil)
	}
	return nil
}
