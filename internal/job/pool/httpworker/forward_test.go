package httpworker

import (
	"net/http"
	"strings"
	"testing"
)

func TestStatusOf_leavesOutTheQueryOfARedirect(t *testing.T) {
	t.Parallel()
	resp := &http.Response{StatusCode: http.StatusTemporaryRedirect, Header: http.Header{"Location": {"/find/?word=secret"}}}
	if got := statusOf(resp); !strings.Contains(got, `"/find/"`) || strings.Contains(got, "secret") {
		t.Errorf("got %s, want the path without the query", got)
	}
}
