// Package findingtest checks the code that produces findings.
package findingtest

import (
	"slices"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/link/finding"
)

// Check fails the test unless err, which may be nil, carries findings with the codes in want, and unless their fields
// agree with their texts.
func Check(t testing.TB, err error, want ...finding.Code) {
	t.Helper()
	carried := finding.Of(err)
	for _, f := range carried {
		for _, part := range slices.Concat(f.Registrars, []string{f.Subject, f.Host, f.Cause, f.Restart, f.IfGone}) {
			if !strings.Contains(f.Text, part) {
				t.Errorf("the text of %+v lacks %q", f, part)
			}
		}
	}
	for _, code := range want {
		if !slices.ContainsFunc(carried, func(f finding.Finding) bool { return f.Code == code }) {
			t.Errorf("%+v lacks the code %s", carried, code)
		}
	}
}
