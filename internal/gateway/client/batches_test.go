package client

import (
	"testing"

	"github.com/tandem-actors/tandem/internal/job/batches"
)

func TestRetryBody_keepsVariablesThatAreNotUTF8(t *testing.T) {
	t.Parallel()
	got := retryBody(batches.Retry{Env: map[string]string{"A": "text", "B": "\xff"}})
	if want := `{"env":{"A":"text"},"env_base64":{"B":"/w=="}}`; string(got) != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
