//go:build unix

package e2e_test

import (
	"context"
	"encoding/json"

	goworker "github.com/tandem-actors/tandem/worker"
)

// serveCopy makes this process a worker that sends back the bytes that it gets.
func serveCopy() error {
	return goworker.Serve(goworker.Stream("copy", func(ctx context.Context, job *goworker.Job, _ any) (_ any, err error) {
		for m := range job.Messages(ctx) {
			var data []byte
			if err = json.Unmarshal(m, &data); err == nil {
				err = job.Send(data)
			}
			if err != nil {
				break
			}
		}
		return nil, err
	}))
}
