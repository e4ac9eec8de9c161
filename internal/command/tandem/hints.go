package tandem

import (
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/cli/asking"
	"github.com/tandem-actors/tandem/internal/command/remote"
)

// guesses has, for some commands, the words that people try instead.
var guesses = map[string][]string{
	"actors":   {"list", "ls", "find", "get", "pools"},
	"cancel":   {"stop", "kill"},
	"check":    {"health", "doctor"},
	"exec":     {"call", "submit", "enqueue", "run"},
	"explain":  {"why", "describe", "inspect"},
	"local":    {"up", "init", "dev"},
	"ps":       {"jobs"},
	"schedule": {"cron"},
	"server":   {"serve"},
	"start":    {"run", "serve"},
	"evict":    {"declare-dead"},

	"actors wait":     {"wait"},
	"registrar start": {"serve"},
}

// argumentHints has the hints for commands whose wrong arguments are probably meant for another command.
var argumentHints = map[string]string{
	"machines":        "list them with: tandem machines; or drain one with: tandem drain NAME",
	"server":          "run a Python app with: tandem start MODULE:APP; or a further server with: tandem server --join SERVER",
	"local":           "give a Python app as --app MODULE:APP, and a program as --pool NAME=COMMAND",
	"registrar drain": "drain a machine or a node with: tandem drain NAME",
	"keys token":      "give DIR and NAME; for the cluster of a server, use: tandem token login NAME",
}

const (
	hintSavedIsDown = "check that its server runs (tandem server), and that this machine can reach it"
	hintNoGateway   = "check that the cluster runs, and the URL in --gateway or $TANDEM_GATEWAY; that of a server begins with https://, or use: tandem login"
)

// fitHints gives cmd the hints that only tandem can give, because it has servers and saved clusters.
func fitHints(cmd *cobra.Command) {
	path := pathOf(cmd)
	cmd.SuggestFor = guesses[path]
	if hint, check := argumentHints[path], cmd.Args; hint != "" {
		cmd.Args = func(cmd *cobra.Command, args []string) error {
			if err := check(cmd, args); err != nil {
				return cli.Errorf(cli.Usage, hint, "%w", err)
			}
			return nil
		}
	}
	if run, bearer := cmd.RunE, cli.BearerOf(cmd); bearer != nil {
		cmd.RunE = func(cmd *cobra.Command, args []string) error {
			err := run(cmd, args)
			if e, ok := errors.AsType[*cli.Error](err); ok {
				e.Hint = fitToCluster(e.Hint, bearer.IsSaved())
			}
			return err
		}
	}
}

// pathOf returns the words that select cmd, without the name of the program.
func pathOf(cmd *cobra.Command) string {
	_, path, _ := strings.Cut(cmd.CommandPath(), " ")
	return path
}

// fitToCluster replaces the general advice about a cluster that does not answer. It searches for that as text, because
// package saved has appended the name of the cluster to hint. isSaved is false if a flag or a variable names the cluster.
func fitToCluster(hint string, isSaved bool) string {
	if !isSaved {
		return strings.Replace(hint, remote.HintNoGateway, hintNoGateway, 1)
	}
	return strings.NewReplacer(remote.HintNoGateway, hintSavedIsDown, asking.HintNoAnswer(), hintSavedIsDown).Replace(hint)
}
