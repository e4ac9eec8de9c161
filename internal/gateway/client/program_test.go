package client

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/runproto/runapi"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

func TestProgram_usesBase64OnlyWhereItMust(t *testing.T) {
	t.Parallel()
	for want, args := range map[string]job.ExecArgs{
		`{"env":{"A":"é"},"dir":"é","fetch":["é"]}`:  {Env: map[string]string{"A": "é"}, Dir: "é", Fetch: []string{"é"}},
		`{"dir":"a","fetch_base64":["YQ==","6Q=="]}`: {Dir: "a", Fetch: []string{"a", "\xe9"}},
		`{"fetch":["a"],"dir_base64":"6Q=="}`:        {Dir: "\xe9", Fetch: []string{"a"}},
		`{"env_base64":{"A":"6Q==","B":"YQ=="}}`:     {Env: map[string]string{"A": "\xe9", "B": "a"}},
	} {
		if got := bodyOf(&job.Spec{Program: &args, NoInput: true}); string(got) != want {
			t.Errorf("the body is %s, want %s", got, want)
		}
	}
}

func TestNewRun_hasTheDurationsThatRelease06HasHashed(t *testing.T) {
	t.Parallel()
	given := runopt.Options{RetryDelay: 1118 * time.Millisecond, Delay: 1500 * time.Millisecond, ExpiresIn: time.Hour}
	got := NewRun(runapi.Sender{}, "a", identity.New(), "", job.Spec{Options: given}).Spec
	if got.RetryDelay != given.RetryDelay-1 || got.Delay != given.Delay || got.ExpiresIn != given.ExpiresIn {
		t.Errorf("the durations are %v, %v and %v", got.RetryDelay, got.Delay, got.ExpiresIn)
	}
}
