package registrar

import (
	"fmt"
	"iter"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/trust/keys"
	"github.com/tandem-actors/tandem/internal/user/usererr"
)

// keysWith returns the command keys, with that command for rotations.
func keysWith(rotate *cobra.Command) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "keys",
		Short: "Create and replace the keys of a cluster",
		Long: `Create and replace the keys of a cluster on a network. Keys are a directory of
small files. Every process reads them with --keys DIR or $TANDEM_KEYS:

  node       lets a node into the cluster; every process needs it
  registrar  lets a registrar into the cluster; only registrars have it
  tokens     access by HTTP: each line has scopes with commas between them, then a
             space and a token or its hash; see "tandem keys token"
  ca.crt     the cluster's certificate authority; every process needs it for TLS
  ca.key     its key, with which registrars and gateways issue their own certificates

Keys are replaced in three steps, while the cluster runs. After each step, copy
the files to all processes and wait 15 seconds. Processes notice new files by
themselves.

  tandem keys rotate --step add DIR    add a second key, which all accept and nobody uses
  tandem keys rotate --step use DIR    use the second key, and still accept the first
  tandem keys rotate --step drop DIR   remove the first key

If all processes read the same directory, "tandem keys rotate DIR" does all
of this. So it does for copies without state: DIR is then the path in the line
"keys are open" of one copy's log.`,
		Example: `  tandem keys new keys
  tandem registrar start --keys keys --http 0.0.0.0:8400 --gossip 0.0.0.0:7946 --nats-listen 0.0.0.0:4222
  kubectl create secret generic tandem-keys --from-file keys`,
	}
	cmd.AddCommand(
		keysStep("new", "Create a directory of keys", createKeys,
			`Give every process --keys DIR, or a copy of it; only registrars need the file registrar.
Clients use https, ca.crt and the token in it. In Kubernetes: kubectl create secret generic tandem-keys --from-file DIR`),
		showKeysCommand(),
		rotate,
		tokenCommand(),
	)
	return cmd
}

func createKeys(dir string) error {
	if err := keys.Create(dir); err != nil {
		return err
	}
	return keys.AddAuthority(dir)
}

// keysCommand returns keys with a command for each step of a rotation.
func keysCommand() *cobra.Command {
	cmd := topKeysCommand()
	for _, step := range rotationHelp {
		cmd.AddCommand(keysStep(step.name, step.short, change(step.Step), step.next))
	}
	return cmd
}

// topKeysCommand returns keys for the top of tandem, where a flag of rotate chooses a step.
func topKeysCommand() *cobra.Command {
	rotate, out := rotateCommand()
	rotate.Short = "Replace the keys in a directory, at once or step by step"
	name := rotate.Flags().String("step", "", "take only this `STEP`, for keys that you copy to each machine: add, use or drop (default: all three)")
	runAll := rotate.RunE
	rotate.RunE = func(cmd *cobra.Command, args []string) error {
		if !cmd.Flags().Changed("step") {
			return runAll(cmd, args)
		}
		for _, step := range rotationHelp {
			if step.name == *name {
				return runStep(cmd, out, args[0], change(step.Step), step.next)
			}
		}
		return cli.Errorf(cli.Usage, "give add, use or drop", "--step %q: no such step", *name)
	}
	return keysWith(rotate)
}

// rotationHelp has the steps of a rotation, each with what it does and what the user does next.
var rotationHelp = []struct {
	keys.Step
	name, short, next string
}{
	{keys.Add, "add", "Add a second key, which is accepted and not used yet", "Copy the files to all processes, wait 15 seconds, then: tandem keys rotate --step use DIR"},
	{keys.Use, "use", "Use the second key, and still accept the first", "Copy the files to all processes, wait 15 seconds, then: tandem keys rotate --step drop DIR"},
	{keys.Drop, "drop", "Remove the key that is no longer used", "Copy the files to all processes. They then no longer accept the old key."},
}

// change returns a function that applies one step of a key rotation to a directory.
func change(step keys.Step) func(dir string) error {
	return func(dir string) error { return keys.Change(dir, step) }
}

// keysStep returns a command that runs do on a directory of keys. It then prints the instruction next and the
// fingerprints of the keys.
func keysStep(name, short string, do func(dir string) error, next string) *cobra.Command {
	cmd := &cobra.Command{Use: name + " DIR", Short: short, Args: cli.Args("DIR")}
	out := cli.AddOutput(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return runStep(cmd, out, args[0], do, next)
	}
	return cmd
}

// runStep applies do to the keys in dir. It then prints the advice in next, with dir in place of DIR, and the
// fingerprints.
func runStep(cmd *cobra.Command, out *cli.Output, dir string, do func(dir string) error, next string) error {
	if err := do(dir); err != nil {
		return usererr.ExplainKeys(err)
	}
	if next != "" {
		printAdvice(cmd, out, strings.ReplaceAll(next, "DIR", cli.Quote(dir)))
	}
	return show(cmd, out, dir)
}

// printAdvice prints text on standard error, unless the output format is meant for programs.
func printAdvice(cmd *cobra.Command, out *cli.Output, text string) {
	if !out.ForPrograms() {
		fmt.Fprintln(cmd.ErrOrStderr(), cli.Named(text))
	}
}

// show prints the fingerprints of the keys in dir.
func show(cmd *cobra.Command, out *cli.Output, dir string) error {
	k := keyrings{API: cli.API, Dir: dir}
	for _, name := range []string{keys.Node, keys.Registrar} {
		ring, err := keys.OpenKeyring(dir, name)
		if err != nil {
			return usererr.ExplainKeys(err)
		}
		fingerprints := ring.Fingerprints()
		k.Files = append(k.Files, keyring{name, fingerprints[0], append([]string{}, fingerprints[1:]...)})
	}
	return out.Print(cmd.OutOrStdout(), k)
}

// keyrings are the fingerprints of the keys in a directory. They show whether two hosts have
// the same keys.
type keyrings struct {
	API   string    `json:"api"`
	Dir   string    `json:"dir"`
	Files []keyring `json:"files"`
}

// A keyring holds the fingerprints of one key file: the key in use, and the other keys that are accepted.
type keyring struct {
	File  string   `json:"file"`
	Used  string   `json:"used"`
	Taken []string `json:"also_taken"`
}

// Table has a line for each file.
func (k keyrings) Table() cli.Table {
	t := cli.Table{Header: []string{"FILE", "USES", "ALSO TAKES"}}
	for _, f := range k.Files {
		t.Rows = append(t.Rows, []string{f.File, f.Used, strings.Join(f.Taken, " ")})
	}
	return t
}

// Names returns the directory.
func (k keyrings) Names() iter.Seq[string] { return cli.One(k.Dir) }

// rotateCommand returns the command that takes all steps of a rotation, and its flag --output.
func rotateCommand() (*cobra.Command, *cli.Output) {
	cmd := &cobra.Command{
		Use:   "rotate DIR",
		Short: "Replace the keys in a directory that all processes read",
		Args:  cli.Args("DIR"),
	}
	settle := cmd.Flags().Duration("settle", 15*time.Second, "how long to wait after a step until all processes have noticed it")
	out := cli.AddOutput(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *settle < 0 {
			return cli.Errorf(cli.Usage, "give a duration, like 15s", "--settle %v: negative", *settle)
		}
		for i, step := range []keys.Step{keys.Add, keys.Use, keys.Drop} {
			if i > 0 {
				printAdvice(cmd, out, fmt.Sprintf("step %d of 3 is done; waiting %v until all processes have noticed it", i, *settle))
				if err := sleep.For(cmd.Context(), *settle); err != nil { // The error of a signal is not printed.
					printAdvice(cmd, out, fmt.Sprintf("stopped after step %d of 3; the cluster keeps working. Later, continue with: tandem keys rotate --step %s", i, [...]string{"use, then drop", "drop"}[i-1]))
					return err
				}
			}
			if err := keys.Change(args[0], step); err != nil {
				return usererr.ExplainKeys(err)
			}
		}
		return show(cmd, out, args[0])
	}
	return cmd, out
}
