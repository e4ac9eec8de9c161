package keys

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/internal/testkit"
)

func equipped(t *testing.T, a *testkit.Authority, left time.Duration) (set *TLS, dir string) {
	t.Helper()
	dir = t.TempDir()
	a.Equip(dir, left)
	set, err := OpenTLS(dir)
	if err != nil {
		t.Fatal(err)
	}
	return set, dir
}

// The hour begins when the file changes, even if nobody reads the file then.
func TestTLS_removedAuthorityCountsForAnHour(t *testing.T) {
	for _, looks := range [][]time.Duration{{ReloadInterval, overlap - ReloadInterval, overlap}, {overlap}} {
		synctest.Test(t, func(t *testing.T) {
			set, dir := equipped(t, testkit.NewAuthority(t), testkit.Year)
			old := set.chain()
			time.Sleep(24 * time.Hour)
			changed := time.Now()
			testkit.NewAuthority(t).Equip(dir, testkit.Year)
			if err := os.Chtimes(filepath.Join(dir, caFile), changed, changed); err != nil {
				t.Fatal(err)
			}
			for _, after := range looks {
				time.Sleep(time.Until(changed.Add(after)))
				if _, err := verify(old, set.Roots()); (err == nil) != (after < overlap) {
					t.Errorf("the old certificate after %v: %v", after, err)
				}
				if err := set.Check(true); err != nil || set.chain()[0].Equal(old[0]) {
					t.Errorf("after %v, the new certificate is not in use: %v", after, err)
				}
			}
		})
	}
}

func TestTLS_damagedAuthorityIsReportedAndChangesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		set, dir := equipped(t, testkit.NewAuthority(t), testkit.Year)
		if err := os.Truncate(filepath.Join(dir, caFile), 100); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * overlap)
		if _, err := verify(set.chain(), set.Roots()); err != nil {
			t.Error(err)
		}
		if set.Check(false) == nil {
			t.Error("Check = nil, want an error")
		}
	})
}

func TestTLS_expiresWithTheFirstOfItsChain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const year = testkit.Year
		for _, c := range []struct{ between, own, want time.Duration }{{year, time.Hour, time.Hour}, {time.Hour, year, time.Hour}, {3 * year, 3 * year, 2 * year}} {
			set, _ := equipped(t, testkit.NewAuthority(t).Intermediate(c.between), c.own)
			if got := time.Until(set.Expiring().NotAfter); got != c.want {
				t.Errorf("%+v: it expires in %v", c, got)
			}
		}
	})
}
