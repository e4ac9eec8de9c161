package batches

import "github.com/tandem-actors/tandem/internal/job/queue"

// Refusal returns an encoded answer to a question that the sender may not ask. It is empty, and marked as incomplete
// with the reason why.
func Refusal(why string) []byte { return queue.Marshal(answer{Doubt: why}) }
