package runs

import "github.com/tandem-actors/tandem/internal/job/queue"

// An IDQuestion is what [ServeIDs] answers. A server reads it to decide whether a machine may ask it.
type IDQuestion = idQuestion

// IDRefusal returns the encoded answer that refuses an [IDQuestion]. It gives why as a doubt, so that the sender does not
// take it for "not found".
func IDRefusal(why string) []byte { return queue.Marshal(idAnswer{Uncertainty: incomplete, Why: why}) }
