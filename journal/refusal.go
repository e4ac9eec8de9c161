package journal

import (
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/base/work"
)

// Only servers refuse questions, so they get these answers through package work, and this package does not export them.
func init() {
	work.HistoryRefusal = func(why string) []byte {
		return must.Get(encoder.Marshal(historyAnswer{Runs: RunList{Doubt: why}}))
	}
	work.ExplainRefusal = func(why string) []byte {
		return must.Get(encoder.Marshal(explainAnswer{Failure: why, IsUncertain: true}))
	}
}
