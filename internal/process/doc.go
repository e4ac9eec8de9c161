// Package process runs other programs, and ends each of them with everything that
// it has started.
//
// # Trees
//
// A [Tree] is a program and all of its descendants, even detached ones. The program
// need not cooperate. On Linux a shim stands between this process and the
// program:
//
//	this process ── shim ── program ── whatever it starts
//
// The shim adopts the orphans of its tree and has no other children. So when the
// kernel says that the shim has no child left, no process of the tree is left. That
// needs no privileges, and it also holds when this process is killed: the shim then
// ends the tree. Control groups make the end quicker where they can be written, and
// are never needed. See internal/process/shim for the protocol.
//
// The shim is a small binary named "shim" beside this program, or the one that
// $TANDEM_SHIM names. Without either, this program starts itself as the shim.
//
// A shim has one tree at a time. After a program whose standard streams are all pipes of the caller, it waits a few
// seconds for another one with the same [Restrictions], because a new shim costs more than many programs do.
//
// If a shim is killed, the kernel kills its program's process group, and this process looks for
// the rest. It finds the processes of a tree by their limit of file locks: that
// limits nothing, and a program inherits it even if it drops its environment. If the
// shim and this process are killed at the same moment, processes that have left the group
// live on until a successor calls [Lineage.End]. One in another container waits for them, see [LockLineage].
//
// A shim that is silent for 10 seconds at its start, or for [Ladder].Kill after the order to kill, is killed itself
// (tree_linux.go). A shim learns of the death of this process from the end of its socket, or from the kernel's SIGTERM.
//
// On other systems a Tree is the program's process group. Processes that leave the
// group are lost.
//
// # The ladder
//
// [Tree.Stop] ends a program in steps, each with a time limit, see [Ladder]: it asks
// in the program's own protocol, then sends SIGINT, then SIGTERM, and at last kills
// the whole tree. What a program leaves behind is killed when it ends, or with
// [Command].Linger a second later. On Linux, Python's resource trackers are killed last: they get up to a second to free
// the tree's shared memory, but no time beyond a deadline.
//
// # Deadlines
//
// The shim kills its tree at a deadline, also while this process is frozen, and at once when the machine wakes after
// one. A program gets its deadline by [Command].Deadline, and each job of a worker by [Tree.AddDeadline]. If the shim is
// stopped too, the kernel kills it 3 seconds after the deadline, and with it the program's process group.
//
// # Forked programs
//
// On Linux, a [Parent] can fork the program of a tree, so that the program need not load again. The new tree has its own
// shim, and does not depend on the parent:
//
//	this process ── shim ── parent ── shim ── program ── whatever it starts
//
// # Leftovers
//
// [Tree.Mark] and [Tree.StartedSince] tell which processes a running program has started
// since a given moment, for example during one job.
//
// # Restrictions
//
// A program can get fewer rights than this process has: see [Restrictions]. This process creates
// the temporary directory and the control groups of a tree, and picks its user. The shim applies
// them, watches the limits, and cleans up even if this process has been killed. Limits work with
// both versions of control groups. A [Scratch] holds all of these before and after the tree, so that this process can
// put files into the directory, and take results out.
//
// # Hidden files
//
// A [Hiding] keeps [Secrets] from programs, even if they run as root. Their shim first restricts itself, by the first of
// these methods that passes a trial, and gives up the capabilities that would undo that:
//
//   - a mount namespace in which the secrets are covered, if this process has CAP_SYS_ADMIN;
//   - the same within a user namespace, unless this process is root;
//   - a ruleset of Landlock, which also closes the directories above the secrets.
//
// The kernel then keeps programs from the memory and the variables of this process, too. The secrets are looked up for each
// program, and a shim with an outdated view gets no further one. If a method has passed its trial and then fails, the
// program does not start.
//
// # Re-executing this program
//
// [Group.StartReexec] runs another process of this program, gives it a task and waits
// until it is ready. Such a process ends when its parent does, on every system.
//
// # Goroutines
//
// A [Group] owns one goroutine that starts programs and, for each tree, one that
// watches it and those that read its output. While any group has trees, one more
// goroutine reaps the orphans that come to this process.
package process
