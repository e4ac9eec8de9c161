package dashboard

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/journal"
)

// showLog returns the part of a run's log that follows the position in the parameter after. Without that parameter, it
// returns the tail of the log.
func (d *Dashboard) showLog(r *http.Request, u user) (excerpt, error) {
	// The position is part of the cache key, as q.detail.
	q := cacheKeyOf(r, u, r.URL.Query().Get("after"))
	at, err := parsePosition(q.detail)
	if err != nil {
		return excerpt{}, badFilter("after: %v", err)
	}
	return loadCached(r.Context(), d.logCache, q, func(ctx context.Context) (excerpt, error) {
		run, err := d.resolverFor(u).Run(q.id)
		if err != nil {
			return excerpt{}, err
		}
		return d.readLog(ctx, run, excerpt{Pieces: []piece{}, After: at, isTail: q.detail == ""})
	})
}

// readLog fills e with the output that run has now, without waiting for more. A queued run has nothing to read. If the
// run's node is known to be unresponsive, it is not asked, and e says why.
func (d *Dashboard) readLog(ctx context.Context, run journal.Run, e excerpt) (excerpt, error) {
	if run.IsSilent() {
		e.Doubt = run.Reason
	}
	if run.IsSilent() || run.State == journal.RunQueued {
		return e, nil
	}
	// Frames are numbered across attempts. The excerpt needs this offset to tell whether it starts at the beginning.
	e.framesBefore = runs.FramesBefore(&run)
	v := runs.View{After: e.After.seq}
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
		e.finish(lacksEnd(&end))
	}
	return e, nil
}

// lacksEnd reports whether a run that is over may have had output after the last frame that is known.
func lacksEnd(end *runs.End) bool {
	return end.Run.State == journal.RunLost && !runs.HasNeverBegun(&end.Run)
}

// The lines that stand for what a saved log lacks.
const (
	lineGone = "[a part of the output is no longer kept]\n"
	lineLost = "[the run is lost, and so is any output that follows]\n"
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
	if text := r.URL.Query().Get("attempt"); text != "" {
		// A run without retries has Attempt 0, and its only attempt counts as 1.
		if v.Attempt, err = strconv.Atoi(text); err != nil || v.Attempt < 1 || v.Attempt > max(1, run.Attempt) {
			return notFound("run %s has no attempt %.40q", journal.Short(run.ID), text)
		}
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
	case lacksEnd(&end):
		_ = note(lineLost)
	default:
		// Set the headers even if the log is empty.
		_ = write(nil)
	}
	return nil
}
