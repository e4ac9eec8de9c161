package api

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// The text has the values of the headers, with bars between them.
func FuzzHeaders_yieldAModeOrBlameTheClient(f *testing.F) {
	id := identity.UUID{15: 1}.String()
	f.Add("1h|true|a%20b|" + id + "|||30s|5|g|true|2")
	f.Add("|||||||||||3|error,lost|2s|1m||1d|u|" + id + "|true|true")
	f.Add("|||||||||||||||2030-01-31T18:00:00Z||||||" + id)
	f.Add("0|true")
	f.Fuzz(func(t *testing.T, text string) {
		var h Headers
		for _, field := range []*string{
			&h.Unattended, &h.Queue, &h.Label, &h.Batch, &h.Repeats, &h.Run, &h.LostAfter, &h.Priority, &h.Group, &h.Replace, &h.AtOnce,
			&h.Retries, &h.RetryOn, &h.RetryDelay, &h.Delay, &h.At, &h.Expires, &h.Unique, &h.After, &h.AfterTree, &h.AfterAny, &h.ID,
		} {
			*field, text, _ = strings.Cut(text, "|")
		}
		m, err := h.Mode(http.Header{}, true)
		if p, ok := errors.AsType[*web.Problem](err); ok && p.Status/100 == 4 {
			return
		}
		if err != nil || m.Queue && m.Unattended <= 0 {
			t.Errorf("got %+v, %v", m, err)
		}
	})
}
