package batches

import "github.com/tandem-actors/tandem/internal/job/queue"

// Refusal returns the encoded answer that refuses a question for [Serve], and gives why as a doubt.
func Refusal(why string) []byte { return queue.Marshal(answer{Doubt: why}) }
