package usererr

import (
	"errors"
	"testing"

	"github.com/tandem-actors/tandem/fault"
)

func TestForProgram_namesFieldsExceptInCommands(t *testing.T) {
	t.Parallel()
	err := ForProgram(Errorf(Permission, "change --state-dir, or run: tandem join --state-dir DIR", "no"))
	if want := "no (change StateDir, or run: tandem join --state-dir DIR)"; err.Error() != want || !errors.Is(err, fault.ErrDenied) {
		t.Errorf("got %v, want ErrDenied as %s", err, want)
	}
}
