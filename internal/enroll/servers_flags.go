package enroll

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
)

// flagsFile has the listFlags of the last start.
const flagsFile = "flags.json"

// listFlags are the flags that take servers off the list.
type listFlags struct {
	Voters int      `json:"voters,omitempty"`
	Forget []string `json:"forget,omitempty"`
}

// ApplyFlags takes the servers of --forget off the list, and those beyond a lower --voters, unless they are running.
// With isScaled, something like Kubernetes sets --voters, and may start those servers again.
//
// A value acts only at the first start that has it (E17). It tends to stay in a unit file, and after a power failure,
// it would remove the servers that boot more slowly.
func (s *Service) ApplyFlags(forget, running []string, isScaled bool) error {
	last, err := readFile(s.State.dir, flagsFile, func(text []byte) (f listFlags, err error) {
		err = json.Unmarshal(text, &f)
		return f, err
	})
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	stopped := slices.DeleteFunc(slices.Clone(forget), func(name string) bool {
		return slices.Contains(last.Forget, name) || slices.Contains(running, name)
	})
	if err := s.RemoveServers(stopped, Removal{By: "server " + s.Name, Reason: "it was started with --forget"}); err != nil {
		return fmt.Errorf("--forget: %w", err)
	}
	if s.Voters != last.Voters && s.Voters == len(running) {
		if err := s.shrinkTo(running, isScaled); err != nil {
			return err
		}
	}
	list := s.List()
	isTooLong := s.Voters > 0 && s.Voters < list.Size
	if isTooLong || len(list.Down(forget)) < len(list.Names) {
		// Log: These flags remove only stopped servers, and only at the first start that has them. Leave them out, and
		// use `tandem servers remove` or `tandem servers recover`.
		s.Log.Warn("more servers count than --voters or --forget says", slog.Any("servers", list.Names))
	}
	if s.Voters == last.Voters && slices.Equal(forget, last.Forget) {
		return nil
	}
	return writeFile(s.State.dir, flagsFile, encodeJSON(listFlags{Voters: s.Voters, Forget: forget}))
}

// shrinkTo takes all but the running servers off the list. If the others could form a majority, they must not come back.
func (s *Service) shrinkTo(running []string, isScaled bool) error {
	list := s.List()
	if isScaled || list.HasMajority(running) {
		return s.ForgetServers(list.Down(running))
	}
	return s.RemoveServers(list.Down(running), Removal{By: "server " + s.Name, Reason: fmt.Sprintf("it was started with --voters %d", s.Voters)})
}
