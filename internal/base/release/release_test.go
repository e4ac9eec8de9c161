package release

import "testing"

func TestMeets_comparesNumbers(t *testing.T) {
	t.Parallel()
	for version, want := range map[string]bool{
		"": false, "0.8.0": false, "0.8.12": false, "0.8.1-rc.1": false, "0.8.0+build": false,
		"0.9.0": true, "0.9.0-rc.1": true, "0.10.0": true, "1.0.0+build": true, "next": true,
	} {
		if got := Meets(version, "0.9.0"); got != want {
			t.Errorf("%q: got %t", version, got)
		}
	}
}
