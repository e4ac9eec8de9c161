package dispatch

import "github.com/tandem-actors/tandem/internal/job/queue"

// A budget says how many more runs fit into the commit of a round, and into one of its answers.
type budget struct {
	runs, bytes int           // Of the commit.
	inAnswer    map[*call]int // The bytes that each answer has so far.
	maxAnswer   int
}

// fits reports whether c may get one more run of that weight. An answer always has room for its first.
func (b *budget) fits(c *call, weight int) bool {
	fitsAnswer := b.inAnswer[c] == 0 || b.inAnswer[c]+min(weight, maxAnswerWeight) <= b.maxAnswer
	return fitsAnswer && b.runs > 0 && b.bytes >= weight
}

func (b *budget) spend(c *call, weight int) {
	b.runs--
	b.bytes -= weight
	b.inAnswer[c] += min(weight, maxAnswerWeight)
}

// maxAnswerWeight is the most that a run takes in an answer: a request of up to MaxInline bytes, and as much again for
// the rest.
const maxAnswerWeight = 2 * queue.MaxInline
