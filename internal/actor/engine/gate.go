package engine

// A gate decides which calls may begin in a term, and finds a moment at which none runs. It does no I/O.
//
// A term that is to end cannot just refuse new calls, because those that run may need them, as when a worker reports to
// the singleton that waits for it. Nor can it take them all, or it would never end. So a closing gate works in rounds.
// It is open while calls of earlier rounds run. Then it holds back new calls, until the rest has ended or a timeout
// begins another round. When nothing runs, it is shut for good.
//
// So a gate never admits a call after it has refused one, and calls keep their order on their way to the next holder.
type gate struct {
	running  int32 // Calls, ticks, and the holds of KeepAlive.
	old      int32 // Those of them that have begun in earlier rounds.
	holds    int32 // The holds among running.
	oldHolds int32 // The holds among old.
	tasks    int32 // Open contexts. They may never end, so they do not keep the gate from being shut.
	ticks    int16 // The ticks among running.
	round    uint8 // Zero until the gate closes.
	isShut   bool
}

// An entrant is what asks to begin.
type entrant uint8

const (
	aCall entrant = iota
	aTask
	aTick // Of Mailbox.Every or Mailbox.After.
	aHold // Of KeepAlive.
)

// A passage is the answer of a gate.
type passage uint8

const (
	admitted passage = iota
	heldBack         // Ask again in the next round, or when the gate is shut.
	refused
)

// enter asks whether something may begin. isNeeded says that running work waits for it. If it is admitted, leave must
// follow, with the present round.
func (g *gate) enter(e entrant, isNeeded bool) passage {
	switch {
	case g.isShut:
		return refused
	case g.round > 0 && g.old == 0 && !isNeeded:
		return heldBack
	}
	g.add(e)
	return admitted
}

// add counts something that begins in any case. leave must follow.
func (g *gate) add(e entrant) {
	if e == aTask {
		g.tasks++
		return
	}
	g.running++
	if e == aTick {
		g.ticks++
	}
	if e == aHold {
		g.holds++
	}
}

// addOld counts a call as if it had begun in the previous round, which keeps a closing gate open. leave must follow.
func (g *gate) addOld() {
	g.running++
	g.old++
}

// leave records the end of what has begun in that round.
func (g *gate) leave(e entrant, round uint8) {
	if e == aTask {
		g.tasks--
		return
	}
	if e == aTick {
		g.ticks--
	}
	if e == aHold {
		g.holds--
	}
	g.running--
	if round != g.round {
		g.old--
		if e == aHold {
			g.oldHolds--
		}
	}
	g.isShut = g.isShut || g.round > 0 && g.running == 0
}

// nextRound begins to close the gate, or opens a closing one again for as long as the present calls run.
func (g *gate) nextRound() {
	g.round++
	g.old, g.oldHolds = g.running, g.holds
	g.isShut = g.isShut || g.running == 0
}

// isOnlyHeld reports whether holds keep a closing gate from being shut, although all other calls of earlier rounds have
// ended, except for so many.
func (g *gate) isOnlyHeld(except int32) bool {
	return g.round > 0 && g.holds > 0 && g.old-g.oldHolds <= except
}

// isIdle reports whether the gate is not shut, and nothing runs.
func (g *gate) isIdle() bool { return !g.isShut && g.running+g.tasks == 0 }

// isUsed reports whether anything but ticks runs.
func (g *gate) isUsed() bool { return g.running+g.tasks > int32(g.ticks) }
