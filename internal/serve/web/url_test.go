package web

import (
	"strings"
	"testing"
)

func TestParseBaseURL_takesOnlyHTTPAndRepeatsNoPassword(t *testing.T) {
	t.Parallel()
	for addr, want := range map[string]string{" node:80\n": "http://node:80", "https://node/gateway": "https://node/gateway"} {
		if got, err := ParseBaseURL(addr); err != nil || got.String() != want {
			t.Errorf("%q is %v, %v, want %s", addr, got, err, want)
		}
	}
	for _, bad := range []string{"", "http:///path", "ftp://ann:secret@node", "http://ann:secret@node:port"} {
		if got, err := ParseBaseURL(bad); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q is %v, %v", bad, got, err)
		}
	}
}
