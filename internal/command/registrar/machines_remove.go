package registrar

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/duration"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/enroll"
	"github.com/tandem-actors/tandem/internal/registrar/httpapi"
	"github.com/tandem-actors/tandem/internal/registrar/machines"
)

const hintSharedKey = "replace the shared key on the servers, as docs/security.md says; machines with their own keys are not affected"

// A machineRemoval holds the flags of machines remove.
type machineRemoval struct {
	*asker
	reason, absentFor, clones string
}

func removeMachinesCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "remove NAME|ID...",
		Short: "Shut machines out at once, and settle their runs",
		Long: `Take the key of each machine back. It loses its connections at once, and needs a new token
to join again. Its runs become lost, and are retried if they allow that. A machine that
hears of its removal ends its jobs and exits. One that is cut off goes on with them, so
they may overlap their retries. To lose no work, drain the machine first.

If several machines have the name, it means the one that is up. To remove an absent one,
give its id from "tandem machines -o wide".

A machine stays if clones have joined with its key and no token, unless --clones says
what becomes of them.

This needs a token with the scope admin. It exits with 5 if a server has not heard of the
removal yet, or the runs are not settled yet. Both follow without a further command.`,
		Example: `  tandem machines remove laptop-7 --reason stolen
  tandem machines remove --absent-for 30d`,
	}
	r := &machineRemoval{asker: addAsker(cmd, changeTimeout)}
	cmd.Flags().StringVar(&r.reason, "reason", "", "the reason, which the machine and the owners of its runs see")
	cmd.Flags().StringVar(&r.absentFor, "absent-for", "", "in place of names, remove all machines that have been absent for this `duration`, like 30d")
	cmd.Flags().StringVar(&r.clones, "clones", "", "keep or remove the clones that have joined with the key of such a machine")
	cmd.Args = cobra.ArbitraryArgs
	cmd.ValidArgsFunction = completeMachines(r.asker)
	cmd.RunE = r.run
	return cmd
}

func (r *machineRemoval) run(cmd *cobra.Command, names []string) error {
	switch {
	case len(r.reason) > identity.MaxName:
		return cli.Errorf(cli.Usage, "shorten it", "--reason: more than %d bytes", identity.MaxName)
	case !slices.Contains([]string{"", enroll.KeepClones, enroll.RemoveClones}, r.clones):
		return cli.Errorf(cli.Usage, "give keep or remove", "--clones %.40q: no such choice", r.clones)
	case cmd.Flags().Changed("absent-for") == (len(names) > 0):
		return cli.Errorf(cli.Usage, hintMachines, "give either the names of machines, or --absent-for")
	}
	chosen, err := r.choose(cmd.Context(), names)
	if err != nil {
		return err
	}
	done := removedMachines{API: cli.API, Machines: []machines.Removed{}}
	why := httpapi.MachineRemoval{Reason: r.reason, By: cli.Me(), Clones: r.clones}
	for i := 0; i < len(chosen) && err == nil; i++ {
		var one httpapi.RemovedMachine
		one, err = ask(cmd.Context(), r.asker, func(ctx context.Context, c *httpapi.Client) (httpapi.RemovedMachine, error) {
			return c.RemoveMachine(ctx, chosen[i].ID, why)
		})
		if err == nil {
			done.Machines = append(done.Machines, one.Removed)
		}
	}
	if err != nil && len(done.Machines) == 0 {
		return explainServer(err)
	}
	return cmp.Or(r.out.Print(cmd.OutOrStdout(), done), explainServer(err), r.report(done.Machines))
}

// choose returns the machines with these names, or without any, those of --absent-for.
func (r *machineRemoval) choose(ctx context.Context, names []string) (chosen []machines.Machine, _ error) {
	age, err := duration.Parse(r.absentFor)
	if len(names) == 0 && (err != nil || age < 0) {
		return nil, cli.Errorf(cli.Usage, "give a duration, like 12h or 30d", "--absent-for %.40q: not a duration", r.absentFor)
	}
	list, err := listMachines(ctx, r.asker)
	if err != nil {
		return nil, err
	}
	if len(names) == 0 {
		if list.Doubt() != "" {
			return nil, cli.Errorf(cli.Degraded, "try again, or give their names", "nothing was removed, because machines may only seem absent: %s", list.Doubt())
		}
		hasClones := make(map[string]bool)
		for _, m := range list.Machines {
			hasClones[m.CloneOf] = m.CloneOf != ""
		}
		return slices.DeleteFunc(list.Machines, func(m machines.Machine) bool {
			if m.Key == machines.OwnKey && m.LastSeen.IsZero() {
				r.warn("%s stays, because the store does not say when it was last seen", m.Name)
			}
			isLongAbsent := m.State == machines.Absent && !m.LastSeen.IsZero() && time.Since(m.LastSeen) >= age
			if isLongAbsent && hasClones[m.ID] && r.clones == "" {
				r.warn("%s stays, because clones depend on it: add --clones keep", m.Name)
				return true
			}
			return m.Key != machines.OwnKey || !isLongAbsent
		}), nil
	}
	for _, name := range names {
		switch m, err := findMachine(list.Machines, name); {
		case err != nil:
			return nil, err
		case m.Key == machines.ServerKey:
			return nil, cli.Errorf(cli.Usage, "stop it, and then use: tandem servers remove NAME", "nothing was removed: %s is a server", m.Name)
		case m.Key == machines.SharedKey:
			return nil, cli.Errorf(cli.Failed, hintSharedKey, "nothing was removed: %s has the key that nodes share", m.Name)
		default:
			chosen = append(chosen, m)
		}
	}
	return chosen, nil
}

// report prints how the machines could come back, and returns an error if a removal is not complete.
func (r *machineRemoval) report(all []machines.Removed) (failure error) {
	var tokens []string
	for _, m := range all {
		if m.ValidToken != "" && !slices.Contains(tokens, m.ValidToken) {
			tokens = append(tokens, m.ValidToken)
			r.warn("the token with which %s has joined still adds machines; if it may be stolen, run: %s %s", m.Name, cli.Named("tandem token revoke"), m.ValidToken)
		}
		if len(m.Clones) > 0 {
			r.remark("--clones %s has applied to: %s", r.clones, strings.Join(m.Clones, ", "))
		}
		if m.HadSharedKey {
			r.warn("%s once had the key that nodes share; if a copy from that time may be stolen, %s", m.Name, hintSharedKey)
		}
		if m.Unsettled != "" {
			failure = cli.Errorf(cli.Unreachable, "the servers settle them when the store is back", "%s is removed, but its runs are not settled: %s", m.Name, m.Unsettled)
		}
		if m.Untold != "" {
			failure = cli.Errorf(cli.Unreachable, "that server admits the machine until it can talk to another", "%s is removed, but %s", m.Name, m.Untold)
		}
	}
	return failure
}

// removedMachines prints the answers to removals.
type removedMachines struct {
	API      string             `json:"api"`
	Machines []machines.Removed `json:"machines"`
}

// Table has a line for each machine.
func (r removedMachines) Table() cli.Table {
	table := cli.Table{Header: []string{"REMOVED", "ID"}}
	for _, m := range r.Machines {
		table.Rows = append(table.Rows, []string{m.Name, m.ID})
	}
	return table
}

// Names returns the names of the machines.
func (r removedMachines) Names() iter.Seq[string] {
	return namesOf(r.Machines, func(m machines.Removed) string { return m.Name })
}
