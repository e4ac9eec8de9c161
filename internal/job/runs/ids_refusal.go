package runs

import "github.com/tandem-actors/tandem/internal/job/queue"

// An IDQuestion is what [ServeIDs] answers. A server reads it to decide whether a machine may ask it.
type IDQuestion = idQuestion

// IDRefusal returns the encoded answer that refuses an [IDQuestion]. The answer is marked as incomplete, so that the
// sender does not take it for "not found".
func IDRefusal(why string) []byte { return queue.Marshal(idAnswer{Uncertainty: incomplete, Why: why}) }
