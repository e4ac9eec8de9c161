package actorcontext

// A Side is one of the two ends of a context.
type Side uint8

// The two sides.
const (
	Parent Side = iota // Opened the context.
	Child              // Runs the endpoint.
)

// Peer returns the other side.
func (s Side) Peer() Side { return 1 - s }

// String returns the side's name.
func (s Side) String() string { return [...]string{"parent", "child"}[s] }

// A State is what a side may expect next.
type State uint8

// The states of a side.
const (
	illegal  State = iota // In the tables: a transition that is not listed.
	Idle                  // Nothing sent or received.
	Opening               // Open was sent, but Started was not yet.
	Calling               // Call was sent; only a Return or an Error follows.
	Running               // Started was sent; messages go both ways.
	Ending                // Cancel was sent; the context waits for the child to end.
	Draining              // An Error arrived; messages sent before it may still come.
	Done                  // The context has ended.
	numStates

	late State = 0xFF // In the tables: legal, but dropped and counted.
)

// String returns the state's name.
func (s State) String() string {
	return [...]string{"illegal", "idle", "opening", "calling", "running", "ending", "draining", "done"}[s]
}

// says lists which kinds each side may send.
var says = [2][numKinds]bool{
	Parent: {Open: true, Call: true, Yield: true, Stop: true, Cancel: true, Grant: true},
	Child:  {Started: true, Yield: true, Stop: true, Return: true, Error: true, Ack: true, Grant: true},
}

// A table says which state follows, by state and kind of message.
type table [numStates][numKinds]State

// sends gives the state of a side after it sends a message.
var sends = table{
	Idle:    {Open: Opening, Call: Calling},
	Opening: {Started: Running, Error: Done, Cancel: Ending},
	Calling: {Return: Done, Error: Done, Cancel: Ending},
	Running: {Yield: Running, Stop: Running, Return: Done, Error: Done, Cancel: Ending, Grant: Running},
	Ending:  {Error: Done, Cancel: Ending, Ack: Ending, Grant: Ending},
	Done:    {Ack: Done},
}

// receives gives the state of a side after it receives a message.
var receives = table{
	Idle:     {Open: Opening, Call: Calling},
	Opening:  {Open: late, Started: Running, Error: Draining, Cancel: Ending, Grant: Opening},
	Calling:  {Call: late, Return: Done, Error: Draining, Cancel: Ending},
	Running:  {Open: late, Yield: Running, Stop: Running, Return: Done, Error: Draining, Cancel: Ending, Grant: Running},
	Ending:   {Open: late, Call: late, Started: Ending, Yield: Ending, Stop: Ending, Return: Done, Error: Draining, Cancel: Ending, Ack: Ending, Grant: Ending},
	Draining: {Started: Draining, Yield: Draining, Stop: Draining, Error: late, Ack: Draining, Grant: late},
	Done:     {Open: late, Call: late, Started: late, Yield: late, Stop: late, Return: late, Error: late, Cancel: Done, Ack: Done, Grant: late},
}

// An Event is something that happens to a side, other than a message from its peer.
type Event uint8

// The events.
const (
	// Interrupted means that the local task must end, because its actor was canceled, its deadline passed or
	// its buffer overran.
	Interrupted Event = iota
	// Lost means that the peer is unreachable or broke the protocol.
	Lost
	numEvents
)

// String returns the event's name.
func (e Event) String() string { return [...]string{"interrupted", "lost"}[e] }

// happens gives the state of a side after an event.
var happens = [numStates][numEvents]State{
	Opening:  {Interrupted: Opening, Lost: Done},
	Calling:  {Interrupted: Calling, Lost: Done},
	Running:  {Interrupted: Running, Lost: Done},
	Ending:   {Interrupted: Ending, Lost: Done},
	Draining: {Interrupted: late, Lost: Done},
	Done:     {Interrupted: late, Lost: late},
}
