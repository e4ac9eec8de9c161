package fitness

import (
	"errors"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/link/finding"
	"github.com/tandem-actors/tandem/internal/link/finding/findingtest"
)

var errFault = errors.New("a fault")

type server struct {
	Judge
	Observation
	last     Decision
	isSilent bool // It sends no reports.
}

// A world has servers whose cut links drop reports, but still seem to be up.
type world struct {
	*testing.T
	servers []*server
	isCut   map[[2]int]bool
}

func newWorld(t *testing.T, size, leader int) *world {
	w := &world{T: t, isCut: make(map[[2]int]bool)}
	for i := range size {
		s := &server{Observation: Observation{ID: identity.UUID{byte(i)}, Name: strconv.Itoa(i), Size: size, Leads: i == leader}}
		for other := range size {
			if other != i {
				s.Linked = append(s.Linked, identity.UUID{byte(other)})
			}
		}
		w.servers = append(w.servers, s)
	}
	w.settles(strings.Repeat("w", size))
	return w
}

func (w *world) cut(a int, others ...int) {
	for _, b := range others {
		w.isCut[[2]int{a, b}], w.isCut[[2]int{b, a}] = true, true
	}
}

// round returns a letter for each server: it (w)orks, has (t)rouble, is also (u)nready, or none of these (-).
func (w *world) round() string {
	var states []byte
	for i, s := range w.servers {
		s.last = s.Decide(s.Observation)
		for k, other := range w.servers {
			if !s.isSilent && !w.isCut[[2]int{i, k}] {
				other.Receive(s.last.Report)
			}
		}
		state := (s.last.Verdict.Answer() + "-")[0]
		if s.last.Verdict.IsUnready {
			state = 'u'
		}
		states = append(states, state)
	}
	return string(states)
}

// settles checks that the servers reach these states within 8 rounds and keep them, and that none is unready on the way
// unless it was so before or stays so.
func (w *world) settles(want string) {
	w.Helper()
	before := w.round()
	for round := 2; round < 40; round++ {
		got := w.round()
		for i := range got {
			isUnexpected := got[i] == 'u' && before[i] != 'u' && want[i] != 'u'
			if isUnexpected || round >= 8 && got != want {
				w.Fatalf("round %d gives %s, want %s; cut: %v", round, got, want, w.isCut)
			}
		}
	}
}

func TestJudge_oneEndOfACutLinkGivesWay(t *testing.T) {
	t.Parallel()
	for _, size := range []int{3, 5} {
		for leader := range size {
			for younger := range size {
				for older := range younger {
					w, want := newWorld(t, size, leader), []byte(strings.Repeat("w", size))
					if younger == leader {
						want[older] = 'u'
					} else {
						want[younger] = 'u'
					}
					w.cut(older, younger)
					w.settles(string(want))
					clear(w.isCut)
					w.settles(strings.Repeat("w", size))
				}
			}
		}
	}
}

func TestJudge_aServerThatIsCutOffIsUnreadyOnlyWhileANodeSaysThatAnotherWorks(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 3, 1)
	w.cut(0, 1, 2)
	w.settles("tww")
	for _, s := range w.servers {
		s.NoteOtherWorks()
	}
	for range evidenceRounds {
		if got := w.round(); got != "uww" {
			t.Fatalf("with evidence: %s", got)
		}
	}
	w.settles("tww")
}

func TestJudge_aFaultOfAllLeavesAllReady(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 3} {
		for _, fail := range []func(*server){
			func(s *server) { s.Fault = errFault }, func(s *server) { s.Disk = errFault }, func(s *server) { s.Leads = false },
		} {
			w := newWorld(t, size, 0)
			for _, s := range w.servers {
				fail(s)
			}
			w.settles(map[int]string{1: "w", 3: "ttt"}[size])
			if w.servers[0].last.StepsDown {
				t.Error("the leader steps down for nobody")
			}
		}
	}
}

func TestJudge_aFailedDiskNeedsNoEvidence(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 3, 0)
	w.servers[0].Disk = errFault
	w.settles("uww")
	if d := w.servers[0].last; !d.StepsDown || !d.IsStandby {
		t.Errorf("it keeps its tasks: %+v", d)
	}
	w.cut(0, 1, 2)
	w.settles("utt")
	if w.servers[0].last.IsStandby {
		t.Error("nobody answers its nodes")
	}
}

func TestJudge_nobodyMovesToALeaderThatIsCutOff(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 3, 0)
	w.cut(0, 1, 2)
	w.settles("-tt")
}

func TestJudge_doesNotFlap(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 3, 0)
	for round := range 40 {
		w.servers[1].Fault = []error{errFault, errFault, nil, nil}[round%4]
		want := "wuw"
		if round < 4 { // It may be an election.
			want = "w-w"
		}
		if got := w.round(); got != want {
			t.Fatalf("round %d gives %s, want %s", round, got, want)
		}
	}
	w.settles("www")
}

func TestJudge_aServerThatNeverReportsMayLead(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 3, 0)
	w.servers[0].isSilent = true
	for _, s := range w.servers {
		s.Judge = Judge{}
	}
	w.settles("www")
}

func TestJudge_troubleHasTheFindingOfItsText(t *testing.T) {
	t.Parallel()
	cut := peers{relayed: []Summary{{Name: "b", CanServe: true, Links: 1}}}.checkLinks(Summary{})
	for fault, want := range map[error]finding.Code{
		errDiskHangs: finding.Disk, deviceFault(syscall.EIO): finding.Disk, errNoDispatcher: finding.CannotServe, cut: finding.CutLink,
	} {
		var j Judge
		for range troubleRounds {
			j.count("a", fault)
		}
		findingtest.Check(t, j.verdict.Trouble, want)
	}
}
