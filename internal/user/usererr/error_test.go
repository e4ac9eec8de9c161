package usererr

import (
	"errors"
	"io/fs"
	"testing"
)

func TestHintOS_tellsMissingRightsFromOtherFailures(t *testing.T) {
	t.Parallel()
	for cause, want := range map[error]Code{fs.ErrPermission: Permission, fs.ErrNotExist: Failed} {
		err := HintOS(cause, "try this")
		e, ok := errors.AsType[*Error](err)
		if !ok || !errors.Is(err, cause) {
			t.Fatalf("%v became %#v", cause, err)
		}
		if e.Code != want || e.Hint != "try this" {
			t.Errorf("%v has the code %v and the hint %q, want %v", cause, e.Code, e.Hint, want)
		}
	}
	if err := HintOS(nil, "try this"); err != nil {
		t.Errorf("nil became %v", err)
	}
}
