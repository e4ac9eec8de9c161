package api

import (
	"io"
	"net/http"
	"strconv"
	"strings"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// idLine is the length of a whole id with a line feed.
const idLine = 37

// ReadAfter moves the list that X-Tandem-After-Count announces from the body of r to h.After. load returns the whole body
// of a request. The error is a problem.
func (h *PlanHeaders) ReadAfter(r *http.Request, load func(*http.Request) ([]byte, error)) error {
	count, err := strconv.Atoi(h.AfterCount)
	switch {
	case err != nil || count < 0 || h.After != "":
		return web.Problemf(http.StatusBadRequest, "invalid", "X-Tandem-After-Count: %.40q: want a number from 0, and no X-Tandem-After", h.AfterCount)
	case count > runopt.MaxList:
		return web.Problemf(http.StatusBadRequest, "invalid", "%v", runopt.ErrLongList)
	case count == 0:
		return nil
	}
	size := int64(count * idLine)
	start := *r
	start.Body, start.ContentLength = io.NopCloser(io.LimitReader(r.Body, size)), -1
	data, err := load(&start)
	if err != nil {
		return err
	}
	ids := strings.Fields(string(data))
	if len(ids) != count || int64(len(data)) != size {
		return web.Problemf(http.StatusBadRequest, "invalid", "X-Tandem-After-Count: the body does not begin with %d whole ids, each on a line", count)
	}
	h.After = strings.Join(ids, ",")
	if r.ContentLength > 0 {
		r.ContentLength -= size
	}
	return nil
}

// parseAfter lets the run wait for the tree in h.AfterTree, for the ids in h.After, or for an empty list.
func (h *PlanHeaders) parseAfter(o *runopt.Options) (err error) {
	if h.AfterTree != "" {
		o.AfterTree = true
		o.After, err = parseWholeID(h.AfterTree)
		return inHeader("X-Tandem-After-Tree", h.AfterTree, err)
	}
	if h.After == "" {
		if h.AfterCount != "" {
			o.SetAfter(nil)
		}
		return nil
	}
	var ids []identity.UUID
	for text := range strings.SplitSeq(h.After, ",") {
		id, err := parseWholeID(strings.TrimSpace(text))
		if err != nil {
			return inHeader("X-Tandem-After", h.After, err)
		}
		ids = append(ids, id)
	}
	o.SetAfter(ids)
	return nil
}
