package actorcontext

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
)

// The transcripts are the readable specification: who does what, the state
// that it leads to, and what the driver must do. testdata/transcripts/README.md
// says how to read them; rerun with -rewrite and read the diff.
func TestTranscripts(t *testing.T) {
	files, err := filepath.Glob("testdata/transcripts/*.txt")
	if err != nil || len(files) < 15 {
		t.Fatalf("%d transcripts, %v", len(files), err)
	}
	for _, file := range files {
		t.Run(titled(t, file), func(t *testing.T) {
			datadriven.RunTest(t, file, func(t *testing.T, d *datadriven.TestData) string {
				s := newStory(t, d)
				var b strings.Builder
				for line := range strings.Lines(d.Input) {
					b.WriteString(s.line(t, strings.TrimSpace(line)))
				}
				return b.String()
			})
		})
	}
}

var scenarioID = regexp.MustCompile(`\b([A-Z])-(\d\d)\b`)

// titled returns the name of a transcript's test: that of its file, and the scenarios
// that its title lists.
func titled(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	title, _, _ := strings.Cut(string(text), "\n")
	scenarios := scenarioID.FindAllStringSubmatch(title, -1)
	if !strings.HasPrefix(title, "# ") || scenarios == nil {
		t.Errorf("%s begins with %q, want a title with scenarios", file, title)
	}
	name := strings.TrimSuffix(filepath.Base(file), ".txt")
	for _, s := range scenarios {
		name += "_" + s[1] + s[2]
	}
	return name
}

// A story is two machines, what their drivers keep, and what is under way.
type story struct {
	m      [2]*Machine
	wire   [2][]*Message // By sender, oldest first.
	box    [2][]string   // Values that wait for the reader.
	missed [2]int        // Dropped from the beginning of box.
	taken  [2]uint64
}

func newStory(t *testing.T, d *datadriven.TestData) *story {
	if d.Cmd != "story" {
		d.Fatalf(t, "no such command: %s", d.Cmd)
	}
	var s story
	for side := range Side(2) {
		var buffer Buffer
		for _, arg := range d.CmdArgs {
			if arg.Key != side.String() || len(arg.Vals) != 2 {
				continue
			}
			size, err := strconv.Atoi(arg.Vals[0])
			policy := slices.IndexFunc([]OverrunPolicy{OverrunFails, OverrunDrops, OverrunBlocks}, func(p OverrunPolicy) bool { return p.String() == arg.Vals[1] })
			if err != nil || policy < 0 {
				d.Fatalf(t, "bad buffer: %v", arg)
			}
			buffer = Buffer{Size: size, Overrun: OverrunPolicy(policy)}
		}
		s.m[side] = newSide(side, buffer)
	}
	return &s
}

// line plays one line and returns it with what came of it.
func (s *story) line(t *testing.T, line string) string {
	words := strings.Fields(line)
	if len(words) < 2 {
		t.Fatalf("what is %q?", line)
	}
	side := Parent
	if words[0] == "child" {
		side = Child
	} else if words[0] != "parent" {
		t.Fatalf("who is %q?", words[0])
	}
	rest := strings.Join(words[2:], " ")
	what := s.play(t, side, words[1], rest)
	return strings.TrimSpace(fmt.Sprintf("%-36s %-9v %s", line, s.m[side].State(), what)) + "\n"
}

func (s *story) play(t *testing.T, side Side, verb, rest string) string {
	m := s.m[side]
	first, text, _ := strings.Cut(rest, " ")
	switch verb {
	case "sends":
		return s.send(side, &Message{Kind: kindOf(t, first), Payload: []byte(text)})
	case "gets":
		return s.get(t, side, kindOf(t, first), text == "and will again")
	case "misses":
		s.find(t, side.Peer(), kindOf(t, first), true)
		return "it is lost on the way"
	case "returns", "fails":
		return s.end(side, verb, rest)
	case "reads":
		return s.read(side)
	case "loses": // The link.
		return s.carryOut(side, m.Lose(&fault.LinkLost{}), nil)
	case "is": // Canceled by a third actor.
		by := map[string]identity.ActorID{"parent": parentID, "child": childID, "other": otherID}[strings.TrimPrefix(rest, "canceled by ")]
		return s.carryOut(side, m.Interrupt(canceled(by, m.about.Me)), nil)
	case "leaves":
		var err error
		if rest != "" {
			err = errors.New(strings.TrimPrefix(rest, "with "))
		}
		return "raises " + describe(m.Leave(err))
	case "knows":
		k := m.Snapshot()
		return fmt.Sprintf("canceller %v, ended by %v, asked %v, absorbed %v, result %v, failure: %s, unread %d, missed %d",
			k.Canceller, k.EndedBy, k.CancelCalled, k.CancelAcked, k.Returned, describe(k.Failure), k.Unread, k.Missed)
	}
	t.Fatalf("what does it mean that the %v %s?", side, verb)
	return ""
}

func (s *story) send(side Side, msg *Message) string {
	m := s.m[side]
	seq, err := m.MaySend(msg.Kind)
	if errors.Is(err, ErrNoCredit) {
		return "waits for credit"
	} else if err != nil {
		return "refused: " + describe(err)
	}
	msg.Seq, msg.From = seq, side
	credit := ""
	switch msg.Kind {
	case Open, Started:
		if msg.Credit = m.Credit(); msg.Credit > 0 {
			credit = fmt.Sprintf("with credit for %d", msg.Credit)
		}
	case Cancel:
		msg.Err = canceled(m.about.Me, m.about.Peer)
	default:
	}
	m.Sent(msg.Kind)
	s.wire[side] = append(s.wire[side], msg)
	return credit
}

// find takes the oldest message of kind that side has sent.
func (s *story) find(t *testing.T, side Side, kind Kind, remove bool) *Message {
	i := slices.IndexFunc(s.wire[side], func(m *Message) bool { return m.Kind == kind })
	if i < 0 {
		t.Fatalf("no %v of the %v is under way", kind, side)
	}
	msg := s.wire[side][i]
	if remove {
		s.wire[side] = slices.Delete(s.wire[side], i, i+1)
	}
	return msg
}

func (s *story) get(t *testing.T, side Side, kind Kind, again bool) string {
	msg := s.find(t, side.Peer(), kind, !again)
	do, err := s.m[side].Receive(msg)
	if err != nil {
		return "refused: " + err.Error() + "; so " + s.carryOut(side, s.m[side].Lose(&fault.LinkLost{Why: err.Error()}), nil)
	}
	return s.carryOut(side, do, msg)
}

// end lets the child's endpoint return.
func (s *story) end(side Side, verb, text string) string {
	var err error
	if verb == "fails" {
		err = errors.New(text)
	}
	kind, out := s.m[side].End(err)
	msg := &Message{Kind: kind}
	switch c, ok := out.(*fault.Canceled); {
	case ok:
		told := *c
		told.Source, told.Path = childID, []identity.ActorID{childID}
		msg.Err = &told
	case out != nil:
		msg.Err, _ = fault.Unmarshal(fault.Marshal(out, childID))
	default:
		msg.Payload = []byte(text)
	}
	if err == nil && out != nil {
		msg.Late = []byte(text)
	}
	note := s.send(side, msg)
	if note != "" {
		return note
	}
	note = fmt.Sprintf("sends %v: %s", kind, cmp.Or(text, "nothing"))
	if out != nil {
		note = fmt.Sprintf("sends %v: %s", kind, describe(msg.Err))
	}
	if err == nil && out != nil {
		note += ", late result: " + cmp.Or(text, "nothing")
	}
	return note
}

func (s *story) read(side Side) string {
	if n := s.missed[side]; n > 0 {
		s.missed[side] = 0
		return fmt.Sprintf("misses %d", n)
	}
	m := s.m[side]
	if len(s.box[side]) == 0 {
		switch ended, err := m.AtEnd(); {
		case !ended:
			return "waits"
		case err != nil:
			return describe(err)
		}
		return "end of the stream"
	}
	value := s.box[side][0]
	s.box[side] = s.box[side][1:]
	s.taken[side]++
	got := "reads " + value
	if do := m.Took(s.taken[side]); do != 0 {
		got += "; " + s.carryOut(side, do, nil)
	}
	return got
}

// carryOut does what a driver does, and says what that was.
func (s *story) carryOut(side Side, do Do, msg *Message) string {
	text := do.String()
	if do&Drop != 0 {
		s.box[side] = s.box[side][1:]
		s.missed[side]++
	}
	if do&Deliver != 0 {
		s.box[side] = append(s.box[side], string(msg.Payload))
	}
	if do&SendAck != 0 {
		s.send(side, &Message{Kind: Ack})
	}
	if do&SendGrant != 0 {
		s.send(side, &Message{Kind: Grant})
	}
	if msg != nil && len(msg.Payload) > 0 && do&(Deliver|Enter|Finish) != 0 {
		text += ": " + string(msg.Payload)
	}
	if _, failure := s.m[side].Ended(); do&Finish != 0 && failure != nil {
		text += ": " + describe(failure)
	} else if do&Interrupt != 0 {
		text += ": " + describe(s.m[side].Cause())
	}
	if msg != nil && len(msg.Late) > 0 && do&Finish != 0 {
		text += ", late result: " + string(msg.Late)
	}
	return text
}

// describe says what an error is, in the words of the transcripts.
func describe(err error) string {
	switch e := err.(type) {
	case nil:
		return "nothing"
	case *fault.Canceled:
		return "canceled by " + e.Canceller.Name
	case *fault.RemoteError:
		if o, ok := errors.AsType[*fault.Overrun](err); ok {
			return fmt.Sprintf("overrun of %s by %s", o.Receiver.Name, o.Sender.Name)
		}
		return fmt.Sprintf("%s failed: %s", e.Source.Name, e.Message)
	case *fault.Overrun:
		return fmt.Sprintf("overrun of %s by %s", e.Receiver.Name, e.Sender.Name)
	case *fault.LinkLost:
		return "link lost"
	case interface{ Unwrap() []error }:
		var all []string
		for _, part := range e.Unwrap() {
			all = append(all, describe(part))
		}
		return strings.Join(all, ", and ")
	}
	return err.Error()
}
