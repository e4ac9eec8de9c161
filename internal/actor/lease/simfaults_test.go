package lease

import (
	"slices"
	"time"
)

// setClock may set the clock of v, if that belongs to the minority with wrong clocks.
func (s *simulation) setClock(v *simVoter) {
	if s.wrongClocks && slices.Index(s.voters, v) < (s.count-1)/2 && s.IntN(2) == 0 {
		v.wrong = []time.Duration{0, time.Hour, -time.Hour, s.upTo(time.Minute), -s.upTo(time.Minute)}[s.IntN(5)]
	}
}

// restart stops a voter in order and starts it again, and schedules the next restart.
func (s *simulation) restart() {
	s.after(s.upTo(20*time.Second), s.restart)
	v := s.voters[s.IntN(len(s.voters))]
	if !v.isUp() {
		return
	}
	stop := s.sabotage.stop
	if stop == nil {
		stop = (*voter).stop
	}
	v.record, v.isStopping = stop(v.voter, s.moment(v)), true
	s.after(s.upTo(2*time.Second), func() {
		v.wrong = 0
		// Only the clock covers the numbers from before a crash, until the voter has granted a higher one.
		if s.count == 1 && v.high > v.initial && s.IntN(2) == 0 {
			v.wrong = -time.Hour
		}
		v.isStopping = false
		s.boot(v)
	})
}

// gossip lets v look at the others, again and again. It notices a change after a delay that differs for each of them.
func (s *simulation) gossip(v *simVoter) {
	fades := make(map[*simVoter]time.Duration)
	var look func()
	look = func() {
		var o Others
		for _, other := range s.voters {
			if other.voter != nil && other.side == v.side {
				fades[other] = s.now + s.upTo(10*time.Second)
			}
			switch at, isMet := fades[other]; {
			case other == v || !isMet || other.hasLeft && other.side == v.side:
			case s.now <= at:
				o.Alive = append(o.Alive, other.name)
			default:
				o.Lost = append(o.Lost, other.name)
			}
		}
		if v.voter != nil {
			v.look(s.moment(v), o)
			s.on(&v.machine, time.Second, look)
		}
	}
	look()
}

// regroup splits or heals the network, or adds or removes a registrar, and schedules the next change. A new registrar
// reaches all earlier ones, except for at most one.
func (s *simulation) regroup() {
	running := slices.DeleteFunc(slices.Clone(s.voters), func(v *simVoter) bool { return v.voter == nil })
	away := slices.DeleteFunc(slices.Clone(running), func(v *simVoter) bool { return v.side == 0 && v.frozen <= s.now })
	switch choice := s.IntN(4); {
	case len(s.voters) == 1:
		if len(away) == 0 {
			s.addVoter(3)
			s.after(s.upTo(2*time.Second), func() { s.addVoter(3) })
		}
	case choice == 0 && len(running) < 4 && len(running)-len(away) >= 2:
		s.addVoter(3)
	case choice == 1 && len(running) >= 3:
		v := running[s.IntN(len(running))]
		v.voter, v.hasLeft = nil, s.IntN(2) == 0
	default:
		for _, v := range running {
			v.side = s.IntN(2) * s.IntN(2) * (choice % 2)
		}
		for _, n := range s.nodes {
			n.side = s.IntN(2) * (choice % 2)
		}
	}
	s.after(3*time.Second+s.upTo(25*time.Second), s.regroup)
}
