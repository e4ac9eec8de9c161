package shim

// A host in a container gives its shims a locked file, and they pass it on to their programs. So the kernel holds the lock
// until all of them have ended, which another container can see.
const (
	// LockFD is the descriptor of that file. It is above those that scripts and the shim itself use.
	LockFD = 47
	// LockFile is its name.
	LockFile = "processes.lock"
)
