package keys

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

func TestStandingOf_followsTheFile(t *testing.T) {
	t.Parallel()
	const (
		token = "alice~" + labeledPrefix + "4XKQ7M2NB6TZ4XKQ7M2NB6TZ"
		other = "call alice~another-another-another\n"
	)
	hash := sha256.Sum256([]byte(token))
	name, line := label{"alice", [4]byte(hash[:])}.String()+"\n", fmt.Sprintf(" sha256:%x", hash)
	dir := newKeys(t)
	synctest.Test(t, func(t *testing.T) {
		setTokens(t, dir, name+"call"+line+" expires=2000-01-02")
		set := sessionsOf(t, dir).tokens
		ref := set.Watch(token).Ref()
		if ref.HasExpired(time.Now()) || !ref.HasExpired(time.Now().Add(24*time.Hour)) {
			t.Errorf("it expires at %v", time.Unix(ref.Expires, 0))
		}
		whole := name + "tools" + line
		for i, step := range []struct {
			file  string
			lasts time.Duration
			want  Standing
		}{
			{other, ReloadInterval, Unsure}, // It may be half written.
			{other, missingGrace, Missing},
			{whole, ReloadInterval, Valid},
			{other, time.Hour, Missing}, // Nobody has asked meanwhile.
			{whole + " expires=2000-01-01", ReloadInterval, Expired},
			{"call" + line, missingGrace, Missing},
			{name + "observe" + line, missingGrace, Missing},
			{whole + "\nnonsense", ReloadInterval, Valid},
			{other + "nonsense", missingGrace, Unsure},
			{other + "nonsense", time.Hour, Unsure},
			{other, missingGrace, Missing},
		} {
			setTokens(t, dir, step.file)
			if err := os.Chtimes(filepath.Join(dir, Tokens), time.Now(), time.Now()); err != nil {
				t.Fatal(err)
			}
			time.Sleep(step.lasts)
			if got := set.StandingOf(ref); got != step.want {
				t.Errorf("step %d: got %d, want %d", i, got, step.want)
			}
		}
	})
}
