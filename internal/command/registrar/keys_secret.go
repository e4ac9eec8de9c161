package registrar

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/command/kubekeys"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// showKeysCommand returns keys show. The chart's Job runs it on the mounted Secret, and asks by a variable to create that
// Secret if it is missing.
func showKeysCommand() *cobra.Command {
	cmd := keysStep("show", "Show fingerprints of the keys that are used and accepted", func(string) error { return nil }, "")
	showKeys := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		spec := os.Getenv(kubekeys.Variable)
		if _, err := os.Stat(filepath.Join(args[0], keys.Node)); spec != "" && errors.Is(err, fs.ErrNotExist) {
			return createSecret(cmd, spec)
		}
		return showKeys(cmd, args)
	}
	return cmd
}

// createSecret creates the Secret that spec describes. It tries several times, because a network policy may admit a new
// pod only after some seconds, so that the Job's next pod would fail in the same way.
func createSecret(cmd *cobra.Command, spec string) error {
	const attempts, pause = 5, 2 * time.Second
	var secret kubekeys.Secret
	if err := json.Unmarshal([]byte(spec), &secret); err != nil {
		return cli.Errorf(cli.Usage, "unset it; only the Helm chart needs it", "$%s: %v", kubekeys.Variable, err)
	}
	addr := net.JoinHostPort(os.Getenv("KUBERNETES_SERVICE_HOST"), os.Getenv("KUBERNETES_SERVICE_PORT"))
	for attempt := 1; ; attempt++ {
		created, err := secret.Create(cmd.Context(), addr)
		switch {
		case created:
			fmt.Fprintln(cmd.OutOrStdout(), "Created the Secret with new keys.")
			return nil
		case err == nil:
			fmt.Fprintln(cmd.OutOrStdout(), "The Secret already exists, and is unchanged.")
			return nil
		case errors.Is(err, kubekeys.ErrLost):
			return cli.Errorf(cli.Failed, `restore the Secret from your backup, or as the chart's README says under "Access"`, "no new keys: %v", err)
		case attempt == attempts:
			const hint = "let this pod reach the API server and create Secrets, or set the chart's keys.existingSecret"
			return cli.Errorf(cli.Failed, hint, "create the Secret with the keys: %v", err)
		}
		if err := sleep.For(cmd.Context(), pause); err != nil {
			return err
		}
	}
}
