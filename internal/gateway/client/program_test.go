package client

import (
	"testing"

	"github.com/tandem-actors/tandem/internal/job"
)

func TestProgram_usesBase64OnlyWhereItMust(t *testing.T) {
	t.Parallel()
	for want, args := range map[string]job.ExecArgs{
		`{"env":{"A":"é"},"dir":"é","fetch":["é"]}`:  {Env: map[string]string{"A": "é"}, Dir: "é", Fetch: []string{"é"}},
		`{"dir":"a","fetch_base64":["YQ==","6Q=="]}`: {Dir: "a", Fetch: []string{"a", "\xe9"}},
		`{"fetch":["a"],"dir_base64":"6Q=="}`:        {Dir: "\xe9", Fetch: []string{"a"}},
		`{"env_base64":{"A":"6Q==","B":"YQ=="}}`:     {Env: map[string]string{"A": "\xe9", "B": "a"}},
	} {
		if got := BodyOf(&job.Spec{Program: &args, NoInput: true}); string(got) != want {
			t.Errorf("the body is %s, want %s", got, want)
		}
	}
}
