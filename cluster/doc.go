// Package cluster runs actors on the nodes of a cluster and links tasks across
// them. Work on another node can be stopped reliably, and everyone involved learns who
// stopped it and why. This is the API of Tandem, and the only package that most programs need.
//
// A [Node] runs actors. An actor has a name, a UUID and endpoints, which are plain typed
// functions. They run concurrently, so they must guard what they share. An endpoint is declared by
// a [Func], which is called, or a [Task], which is opened. The same constant serves the endpoint
// and calls it:
//
//	const Greet = cluster.Func[string, string]("greet")
//
//	greeter, err := node.Spawn(ctx, "greeter", Greet.Serve(greet)) // on one node
//
//	greeter, err := node.Find(ctx, "greeter") // on any other
//	text, err := Greet.Call(ctx, greeter, "world")
//
// Opening a Task links two tasks, the [Parent] and the [Child], into a context: one cancel scope
// on two machines, with a stream in each direction. A context lives no longer than the call to
// Open, so it cannot leak. [Node.Nursery] does the same for tasks and actors of the program
// itself.
//
// # Supervision
//
// In a nursery, the first failure ends everything. In the nursery of [Node.Supervise], what fails
// starts again, until it fails too often. [Nursery.Start] starts an actor of a [Kind] at a
// [Place]: in this process, in a process of its own, or on another node. In each case the nursery
// owns the actor: it learns how the actor ended, and the actor ends with the nursery, or when the
// link between the two is lost. An actor has a nursery of its own, in which it may start others:
// so actors form trees.
//
// Canceled work has CancelGrace to end. A task that waits for it gives it that time, and has CancelGrace
// more for its own end. A goroutine that does not end in time is abandoned, since Go cannot stop it: its
// stack is logged, and [Stats] counts it. A process that does not end in time is killed, with all that it
// has started.
//
// # Promises
//
// Nothing outlives its scope. Open and Call return when the other side has ended, is lost, or has
// been given up with a [*TooSlow].
//
// If you canceled a context yourself, with [Parent.Cancel], Open returns no error. If anyone else
// did, Open returns a [*Canceled] with the name and reason of the canceller, through any number of
// relays. In a canceled endpoint, [context.Cause] returns the same error.
//
// If a peer crashed, froze or was cut off, its contexts end with a [*LinkLost] within LinkTimeout,
// never with a clean end. If a broker restarts or a connection is reset, and all is back within
// ResumeGrace, contexts go on as if nothing had happened. The crash of a peer behind a proxy or NAT
// looks like such a reset, so it may take ResumeGrace to be noticed.
//
// Messages arrive in order and once, or the context ends with an error. The [Buffer] says what
// happens to a receiver that falls behind.
//
// If an endpoint panics, its opener gets a [*RemoteError], and the node lives on. Only declared
// endpoints can be reached.
//
// Each promise has tests. tools/conformance/scenarios.txt lists the scenarios that they cover.
//
// # Replacing nodes
//
// [Node.Drain], before Close, lets running work end by itself while new work goes to other nodes.
// Callers that use [Node.Spread] do not notice. So a program can be updated node by node.
//
// # Concurrency
//
// Methods may be called by several goroutines at once, unless their comment says otherwise. What
// may block takes a ctx and returns its cause when it is done. If something was opened by then, it
// is first canceled and awaited, for CancelGrace. [Node.Close] and [Portal.Cancel] have only that
// bound.
//
// After [Node.Close], nothing that the node started is still running, with two exceptions: tasks
// that ignore their cancel, which the error of Close names, and connections to other members that
// take longer to end than CancelGrace, which the log names.
package cluster
