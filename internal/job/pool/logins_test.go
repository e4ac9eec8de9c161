package pool

import (
	"slices"
	"strings"
	"testing"

	jobs "github.com/tandem-actors/tandem/internal/job"
)

func TestLogins_areOnlyForPoolsThatNameOne(t *testing.T) {
	t.Parallel()
	use := map[string]string{"TANDEM_USE": "prod"}
	for _, tt := range []struct {
		cfg        Config
		args, want string
	}{
		{Config{}, "", "TANDEM_JOB_NO_LOGIN=1"},
		{Config{Calls: []string{"a"}}, "", "TANDEM_JOB_NO_LOGIN=1"},
		{Config{Env: map[string]string{"TANDEM_TOKEN": "own"}}, "", "TANDEM_JOB_NO_LOGIN=1"},
		{Config{Env: use}, "--user x", ""},
		{Config{Slots: []map[string]string{use}}, "", ""},
		{Config{Env: use}, "x --use boss", "TANDEM_JOB_NO_USE=1"},
		{Config{Env: use}, "--use=boss", "TANDEM_JOB_NO_USE=1"},
	} {
		if got := tt.cfg.loginEnv(0, strings.Fields(tt.args)); !slices.Equal(got, strings.Fields(tt.want)) {
			t.Errorf("env %v, calls %q, arguments %q: got %q, want %q", tt.cfg.Env, tt.cfg.Calls, tt.args, got, tt.want)
		}
	}
}

func TestLogins_cannotBeChosenByTheVariablesOfACaller(t *testing.T) {
	t.Parallel()
	cfg := Config{Accept: Accept{Env: []string{"*"}}}
	for _, name := range []string{"TANDEM_USE", "TANDEM_JOB_NO_LOGIN", "TANDEM_JOB_NO_USE"} {
		if cfg.accepts(&jobs.ExecArgs{Env: map[string]string{name: ""}}) == nil {
			t.Errorf("a caller may set $%s", name)
		}
	}
}
