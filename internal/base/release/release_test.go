package release

import "testing"

func TestIsTooOld_comparesNumbers(t *testing.T) {
	t.Parallel()
	for _, version := range []string{"", "0.1.0", "0.4.0", "0.4.12", "0.4.1-rc.1", "0.4.0+build", "0.5.0"} {
		if !IsTooOld(version) {
			t.Errorf("%q is accepted", version)
		}
	}
	for _, version := range []string{Previous, Version, Previous + "-rc.1", "0.6.0-dev", "0.10.0", "1.0.0", "1.0.0+build", "next"} {
		if IsTooOld(version) {
			t.Errorf("%q is refused", version)
		}
	}
}

func TestHasServices_holdsForGood(t *testing.T) {
	t.Parallel()
	for version, want := range map[string]bool{"": false, "0.4.0": false, "0.5.9": false, "0.6.0-rc.1": true, "0.6.0": true, "0.10.0": true, "next": true} {
		if got := HasServices(version); got != want {
			t.Errorf("%q: got %t", version, got)
		}
	}
}
