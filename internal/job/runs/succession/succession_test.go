//go:build linux || darwin

package succession

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs/notes"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/internal/trust/provenance"
)

var quiet = slog.New(slog.DiscardHandler)

// A scene has the notes of a crashed node, and is the bus of its successors. Run 1 has ended, 2 has begun, 3 was only
// assigned, and 4 has begun before it was stored.
type scene struct {
	journal.Bus
	t       *testing.T
	path    string
	steps   []string
	answers int           // How many more requests are answered, apart from pings.
	refusal queue.Refusal // Of a Gone.
	killErr error
	log     *slog.Logger

	realm, cluster string // Of the successor.
	home           string // For its MoveTo, with earlier.
	earlier        []string
	stored         *journal.Run // What the store says about run 1.
}

var crashed = identity.NodeID{Name: "a", UUID: identity.UUID{9}}

const allSteps = "kill, ok 1, return 3, gone, lost 4"

func inScene(t *testing.T, test func(s *scene)) {
	synctest.Test(t, func(t *testing.T) {
		s := &scene{t: t, path: t.TempDir(), answers: 1000, log: quiet}
		f := Begin(t.Context(), notes.Config{Path: s.path}, quiet).CreateNotes(crashed)
		f.End(&journal.RunRecord{Run: journal.Run{ID: identity.UUID{1}, State: journal.RunOK}}, nil)
		f.Begin(identity.UUID{2})
		f.Close(notes.Unfinished)
		s.noteWithRecord(identity.UUID{4})
		test(s)
	})
}

// noteWithRecord adds the note of a begun run that has its record, which only stored notes have.
func (s *scene) noteWithRecord(id identity.UUID) {
	body := queue.Marshal(map[int]any{1: 1, 2: id, 3: journal.RunRecord{Run: journal.Run{ID: id}}})
	frame := binary.BigEndian.AppendUint32(nil, uint32(len(body)))
	frame = binary.BigEndian.AppendUint32(frame, crc32.ChecksumIEEE(body))
	files, err := os.ReadDir(s.path)
	if err != nil || len(files) != 1 {
		s.t.Fatalf("the notes are %v, %v", files, err)
	}
	f, err := os.OpenFile(filepath.Join(s.path, files[0].Name()), os.O_WRONLY|os.O_APPEND, 0)
	if err == nil {
		_, err = f.Write(append(frame, body...))
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

func (*scene) MaxPayload() int { return 1 << 20 }

func (s *scene) Request(_ context.Context, _ string, data []byte) ([]byte, error) {
	r, _, err := queue.DecodeRequest(data)
	var a queue.Answer
	if s.answers == 0 {
		return nil, errors.New("no server")
	}
	switch r := r.(type) {
	case *queue.Await:
		if r.Run[0] == 1 && s.stored != nil {
			a.Run = s.stored
		} else {
			a.Refusal = queue.Unknown
		}
	case *queue.Piece:
		s.steps = append(s.steps, fmt.Sprint("store ", r.Content.Run[0]))
	case *queue.Gone:
		s.answers--
		s.steps, a.Refusal = append(s.steps, "gone"), s.refusal
	case *queue.Exchange:
		s.answers--
		for _, end := range r.Ended {
			s.steps = append(s.steps, fmt.Sprint(end.Run.State, " ", end.Run.ID[0]))
		}
		for _, q := range r.Requeues {
			s.steps = append(s.steps, "requeue "+string(q.Waiting.Request))
		}
		for _, back := range r.Returned {
			s.steps = append(s.steps, fmt.Sprint("return ", back.Run[0]))
		}
		a.Unbegun = []queue.Return{{Run: identity.UUID{1}}, {Run: identity.UUID{2}}, {Run: identity.UUID{3}}}
	}
	return queue.Marshal(a), err
}

// succeed runs a new successor for a minute, and returns its steps without repeats. change may alter what it has found.
func (s *scene) succeed(change ...func(*predecessor)) string {
	s.steps = nil
	ctx, stop := context.WithTimeout(s.t.Context(), time.Minute)
	defer stop()
	next := &Successor{dir: notes.In(notes.Config{Path: s.path, Realm: s.realm, Cluster: s.cluster}, quiet), log: s.log}
	next.kill = func(context.Context, string) (int, error) {
		s.steps = append(s.steps, "kill")
		return 0, s.killErr
	}
	next.scanAndKill(ctx)
	if s.home != "" {
		next.MoveTo(s.home, s.earlier)
	}
	for _, f := range change {
		f(next.unsettled[0])
	}
	next.Run(ctx, &queue.Client{Bus: s}, identity.NodeID{Name: "a", UUID: identity.New()})
	return strings.Join(slices.Compact(s.steps), ", ")
}

func (s *scene) takes(want string, change ...func(*predecessor)) {
	s.t.Helper()
	if got := s.succeed(change...); got != want {
		s.t.Errorf("the steps are %q, want %q", got, want)
	}
}

func TestSuccessor_S4_mayEndAtAnyStep(t *testing.T) {
	t.Parallel()
	for answers := range 5 {
		inScene(t, func(s *scene) {
			s.answers = answers
			s.succeed()
			s.answers = 1000
			s.takes(allSteps)
			s.takes("")
		})
	}
}

func TestSuccessor_S4_waitsForARegistrar(t *testing.T) {
	t.Parallel()
	inScene(t, func(s *scene) {
		s.answers = 0
		s.takes("kill")
		s.answers = 1000
		s.takes(allSteps)
	})
}

func TestSuccessor_S1_reportsNoEndWhileProcessesMayBeLeft(t *testing.T) {
	t.Parallel()
	inScene(t, func(s *scene) {
		s.killErr = process.ErrCannotTell
		s.takes("kill, ok 1, return 3")
		s.killErr = errors.New("a process hangs")
		s.takes("kill, ok 1, return 3, kill")
		s.takes("kill, ok 1, return 3, kill, gone, lost 4", func(*predecessor) { s.killErr = nil })
	})
}

func TestSuccessor_S2_deliversOnlyTheEndsOfACopy(t *testing.T) {
	t.Parallel()
	inScene(t, func(s *scene) {
		original := os.DirFS(s.path)
		s.path = s.t.TempDir()
		os.CopyFS(s.path, original)
		s.takes("ok 1")
	})
}

func rebooted(p *predecessor) { p.Fate, p.IsComplete = provenance.Rebooted, false }

func TestSuccessor_S2_aCloneNeverAsksAgain(t *testing.T) {
	t.Parallel()
	inScene(t, func(s *scene) {
		s.refusal = queue.StillAnswers
		s.takes("kill, ok 1, gone", rebooted)
		s.takes("")
	})
}

func TestSuccessor_S3_returnsNothingByIncompleteNotes(t *testing.T) {
	t.Parallel()
	inScene(t, func(s *scene) { s.takes("kill, ok 1, gone, lost 4", rebooted) })
}

func TestSuccessor_S5_tellsAnotherClusterFromAnotherAddress(t *testing.T) {
	t.Parallel()
	inScene(t, func(s *scene) {
		s.realm = "other"
		s.takes("kill")
		s.realm, s.cluster = "", "other"
		s.takes("kill")
		s.stored = new(journal.Run) // A client has used the id in both clusters.
		s.takes("kill")
		s.stored.Node = crashed
		s.takes(allSteps)
		s.takes("")
	})
}

// stoppedAfter replaces the notes of the scene with those of a node that has stopped in order after note.
func (s *scene) stoppedAfter(note func(*notes.File)) {
	s.path = s.t.TempDir()
	f := Begin(s.t.Context(), notes.Config{Path: s.path}, quiet).CreateNotes(crashed)
	f.Begin(identity.UUID{2})
	note(f)
	if err := f.Close(notes.Stopped); err != nil {
		s.t.Fatal(err)
	}
}

func TestSuccessor_deliversASnoozeWithItsRequest(t *testing.T) {
	t.Parallel()
	inScene(t, func(s *scene) {
		s.stoppedAfter(func(f *notes.File) {
			end := &journal.RunRecord{Run: journal.Run{ID: identity.UUID{1}, State: journal.RunFailed}}
			f.End(end, &queue.Requeue{Waiting: queue.Waiting{Request: []byte("fetch")}})
		})
		s.takes("error 1, requeue fetch, return 3, gone")
	})
}

func TestSuccessor_storesLargeResultsBeforeTheEnds(t *testing.T) {
	t.Parallel()
	inScene(t, func(s *scene) {
		s.stoppedAfter(func(f *notes.File) {
			f.End(&journal.RunRecord{Run: journal.Run{ID: identity.UUID{1}, State: journal.RunOK}}, nil)
			f.LeaveResults(s.t.Context(), []*queue.Content{{Run: identity.UUID{1}, Data: []byte("large")}})
		})
		s.takes("store 1, ok 1, return 3, gone")
		s.takes("")
	})
}

func TestSuccessor_S6_keepsTheNotesOfATrialApart(t *testing.T) {
	t.Parallel()
	inScene(t, func(s *scene) {
		s.home, s.earlier = "trial", []string{""}
		s.takes(allSteps)
		s.home = ""
		s.takes(allSteps) // The original still gets them.
		s.takes("")

		trial := Begin(s.t.Context(), notes.Config{Path: s.path}, quiet)
		trial.MoveTo("trial", []string{""})
		f := trial.CreateNotes(crashed)
		f.End(&journal.RunRecord{Run: journal.Run{ID: identity.UUID{1}, State: journal.RunOK}}, nil)
		f.Close(notes.Unfinished)
		s.stored = new(journal.Run) // The run still waits in the original.
		s.takes("kill")
	})
}
