package registrar

import (
	"bytes"
	"encoding/json"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

func TestParseExpiry(t *testing.T) {
	now := time.Date(2026, 12, 31, 12, 0, 0, 0, time.UTC)
	for text, want := range map[string]string{
		"30d":                       "2027-01-30T12:00:00Z",
		"1h30m":                     "2026-12-31T13:30:00Z",
		"1ms":                       "2026-12-31T12:00:01Z",
		"100000d":                   "2300-10-16T12:00:00Z",
		"2027-01-31":                "2027-01-31T00:00:00Z",
		"2027-01-31T12:00:00+02:00": "2027-01-31T10:00:00Z",
		"0d":                        "not in the future",
		"-1h":                       "not in the future",
		"2026-12-31":                "not in the future",
		"9999-12-31T23:59:59-01:00": "after the year 9999",
		"":                          "neither a duration nor a date",
		"30":                        "neither a duration nor a date",
		"1.5d":                      "2027-01-02T00:00:00Z",
		"01/02/2027":                "neither a duration nor a date",
	} {
		at, err := ParseExpiry(text, now)
		got := at.Format(time.RFC3339)
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%q gives %s, want %s", text, got, want)
		}
	}
}

func TestKeysToken_expires(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "keys")
	synctest.Test(t, func(t *testing.T) {
		run := func(want cli.Code, args ...string) (stdout, stderr string) {
			var out, errOut bytes.Buffer
			if code := cli.Run(t.Context(), Command(), append([]string{"keys"}, args...), &out, &errOut); code != want {
				t.Fatalf("%q exits %d: %s", args, code, &errOut)
			}
			return out.String(), errOut.String()
		}
		run(cli.OK, "new", dir)
		run(cli.Usage, "token", dir, "alice", "--expires=")
		stdout, stderr := run(cli.OK, "token", dir, "alice", "--expires=2d", "-o", "json")
		var made newToken
		if err := json.Unmarshal([]byte(stdout), &made); err != nil {
			t.Fatalf("prints %s and %s: %v", stdout, stderr, err)
		}
		tokens, err := keys.OpenTokens(dir)
		if err != nil {
			t.Fatal(err)
		}
		for day, want := range []bool{true, true, false} {
			if _, allowed := tokens.Check(made.Token, keys.Observe); allowed != want {
				t.Errorf("after %d days, the token is valid: %t", day, allowed)
			}
			time.Sleep(24 * time.Hour)
		}
	})
}
