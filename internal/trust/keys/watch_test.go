package keys

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

// follow asks w as a server does, for d at most. It returns the first error.
func follow(w *Watch, d time.Duration) error {
	for end := time.Now().Add(d); time.Now().Before(end); {
		time.Sleep(ReloadInterval / 2)
		if err := w.Err(); err != nil {
			return err
		}
	}
	return nil
}

func TestWatch_endsOnlyWithTheToken(t *testing.T) {
	t.Parallel()
	const (
		whole   = "observe,cancel " + looks
		other   = "observe another-another-another"
		expires = " expires=2000-01-01T00:00:10Z" // A bubble begins 10 seconds earlier.
		gone    = "(no file)"
		soon    = 5 * time.Second
	)
	type step struct {
		file  string
		lasts time.Duration
	}
	for name, tt := range map[string]struct {
		steps []step
		want  error // In the last step.
	}{
		"revoked":                  {[]step{{whole, soon}, {other, soon}}, errRevoked},
		"fewer scopes":             {[]step{{whole, soon}, {"observe " + looks, soon}}, errRevoked},
		"more scopes":              {[]step{{whole, soon}, {"admin " + looks, time.Hour}}, nil},
		"expired":                  {[]step{{whole + expires, 9 * time.Second}, {whole + expires, time.Second}}, errExpired},
		"expired without a file":   {[]step{{whole + expires, soon}, {gone, soon}}, errExpired},
		"extended":                 {[]step{{whole + expires, soon}, {whole, time.Hour}}, nil},
		"half written":             {[]step{{whole, soon}, {other, time.Second}, {whole, soon}, {other, time.Second}, {whole, soon}}, nil},
		"empty for a while":        {[]step{{whole, soon}, {"", 50 * time.Second}, {whole, time.Hour}}, nil},
		"gone, then half written":  {[]step{{whole, soon}, {gone, 50 * time.Second}, {other, time.Second}, {whole, soon}}, nil},
		"another line is damaged":  {[]step{{whole, soon}, {whole + "\nnonsense", time.Hour}}, nil},
		"revoked in a damaged one": {[]step{{whole, soon}, {other + "\nnonsense", damagedGrace + soon}}, errUnread},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := newKeys(t)
			synctest.Test(t, func(t *testing.T) {
				setTokens(t, dir, tt.steps[0].file)
				w := sessionsOf(t, dir).tokens.Watch(looks)
				var err error
				for i, s := range tt.steps {
					if err != nil {
						t.Fatalf("before step %d: %v", i, err)
					}
					setTokens(t, dir, s.file)
					if s.file == gone {
						os.Remove(filepath.Join(dir, Tokens))
					}
					err = follow(w, s.lasts)
				}
				if err != tt.want {
					t.Errorf("got %v, want %v", err, tt.want)
				}
			})
		})
	}
}

func TestWatch_endsWithItsSession(t *testing.T) {
	t.Parallel()
	dir := newKeys(t)
	synctest.Test(t, func(t *testing.T) {
		s := sessionsOf(t, dir)
		old := s.Watch(s.Open(looks))
		time.Sleep(SessionTime - time.Minute)
		text := s.Open(looks)
		closed := s.Watch(text)
		if old.Err() != nil || closed.Err() != nil {
			t.Errorf("they end early: %v, %v", old.Err(), closed.Err())
		}
		s.Close(text)
		time.Sleep(time.Minute)
		if old.Err() != errLoggedOut || closed.Err() != errLoggedOut {
			t.Errorf("after its time: %v; after a logout: %v", old.Err(), closed.Err())
		}
	})
}
