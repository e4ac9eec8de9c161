package api

import (
	"net/http"
	"net/url"
	"strconv"

	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// OrderHeaders are the headers that say when a queued run may begin.
type OrderHeaders struct {
	Priority string `header:"X-Tandem-Priority" doc:"A whole number from -1000000 to 1000000; the default is 0. Of the queued runs of one owner, those with a higher priority begin first. It implies X-Tandem-Queue."`
	Group    string `header:"X-Tandem-Group" doc:"Up to 255 bytes of UTF-8, percent-encoded. Of the runs of one owner with this text, one works at a time. It implies X-Tandem-Queue."`
	Replace  string `header:"X-Tandem-Replace" doc:"true cancels the older runs of the group. This run begins when their processes are gone."`
	AtOnce   string `header:"X-Tandem-At-Once" doc:"How many runs of the batch may work at once; 0 sets no limit. It implies X-Tandem-Queue."`
}

// needsQueue reports whether a header is there that only a queued run can have.
func (h *OrderHeaders) needsQueue() bool { return h.Priority+h.Group+h.AtOnce != "" }

// parse sets the fields of s that h has. all are the headers of the request.
func (h *OrderHeaders) parse(all http.Header, s *job.Spec) (err error) {
	if err := checkSingle(all, "X-Tandem-Priority", "X-Tandem-Group", "X-Tandem-Replace", "X-Tandem-At-Once"); err != nil {
		return err
	}
	if s.Priority, err = parseNumber("X-Tandem-Priority", h.Priority); err != nil {
		return err
	}
	if s.AtOnce, err = parseNumber("X-Tandem-At-Once", h.AtOnce); err != nil {
		return err
	}
	if s.Group, err = url.PathUnescape(h.Group); err != nil {
		return web.Problemf(http.StatusBadRequest, "invalid", "X-Tandem-Group: %v", err).WithHint(hintEncode)
	}
	s.Replace, err = parseBool("X-Tandem-Replace", h.Replace)
	return err
}

// checkSingle returns a problem if a header with one of these canonical names is empty, or is there twice.
func checkSingle(all http.Header, names ...string) error {
	for _, name := range names {
		if values := all[name]; len(values) > 1 || len(values) == 1 && values[0] == "" {
			return web.Problemf(http.StatusBadRequest, "invalid", "%s is empty, or is there twice", name).WithHint("give it one value, or leave it out")
		}
	}
	return nil
}

// parseNumber returns the whole number in the header of that name, or zero if text is empty.
func parseNumber(name, text string) (int, error) {
	n, err := strconv.ParseInt(text, 10, 32)
	if err != nil && text != "" {
		return 0, web.Problemf(http.StatusBadRequest, "invalid", "%s: %.40q is not a whole number, or is out of range", name, text)
	}
	return int(n), nil
}

// check returns a problem unless the options of m are valid.
func (m *Mode) check() error {
	order := job.Spec{Batch: m.Batch, AtOnce: m.AtOnce, Options: runopt.Options{Priority: m.Priority, Group: m.Group, Replace: m.Replace}}
	if err := order.CheckRun(); err != nil {
		return web.Problemf(http.StatusBadRequest, "invalid", "%v", err).
			WithHint("X-Tandem-Priority, X-Tandem-Group and X-Tandem-At-Once give these; X-Tandem-Replace needs a group, and a limit needs X-Tandem-Batch")
	}
	if err := m.Check(); err != nil {
		return web.Problemf(http.StatusBadRequest, "invalid", "%v", err)
	}
	return nil
}
