// Package findingtest checks the code that produces findings. It can go together with [finding.OfEarlier].
package findingtest

import (
	"reflect"
	"slices"
	"testing"

	"github.com/tandem-actors/tandem/internal/link/finding"
)

// Check fails the test unless err, which may be nil, carries the findings that its text alone gives. These must include
// the codes in want.
func Check(t testing.TB, err error, want ...finding.Code) {
	t.Helper()
	var read []finding.Finding
	if err != nil {
		read = finding.OfEarlier(err.Error())
	}
	carried := finding.Of(err)
	if !reflect.DeepEqual(carried, read) {
		t.Errorf("the error carries\n%+v\nbut its text gives\n%+v", carried, read)
	}
	for _, code := range want {
		if !slices.ContainsFunc(carried, func(f finding.Finding) bool { return f.Code == code }) {
			t.Errorf("%+v lacks the code %s", carried, code)
		}
	}
}
