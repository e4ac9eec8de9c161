package enroll

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"

	"github.com/tandem-actors/tandem/internal/trust/serverlist"
)

// flagsFile has the listFlags of the last start.
const flagsFile = "flags.json"

// listFlags are the flags that take servers off the list.
type listFlags struct {
	Voters int      `json:"voters,omitempty"`
	Forget []string `json:"forget,omitempty"`
	// IsShrinking says that the servers were scaled down, and the surplus ones are still on the list.
	IsShrinking bool `json:"shrinking,omitempty"`
}

func (s *State) readFlags() (listFlags, error) {
	return readFile(s.dir, flagsFile, func(text []byte) (f listFlags, err error) {
		err = json.Unmarshal(text, &f)
		return f, err
	})
}

func (s *State) saveFlags(f listFlags) error { return writeFile(s.dir, flagsFile, encodeJSON(f)) }

// ApplyFlags takes the servers of --forget off the list, and those beyond a lower --voters, unless they are running.
// With isScaled, something like Kubernetes sets --voters, and may start those servers again.
//
// A value acts only at the first start that has it (E17). It tends to stay in a unit file, and after a power failure,
// it would remove the servers that boot more slowly. If the flags of the last start are unknown, none is removed for good.
func (s *Service) ApplyFlags(forget, running []string, isScaled bool) error {
	last, err := s.State.readFlags()
	isDamaged := err != nil && !errors.Is(err, fs.ErrNotExist)
	stopped := slices.DeleteFunc(slices.Clone(forget), func(name string) bool {
		return slices.Contains(last.Forget, name) || slices.Contains(running, name)
	})
	// Without an id, the server is new, or its directory has no record of its flags.
	self, _ := s.State.Self()
	mayBeLeftOver := self.ID == "" || isDamaged
	if mayBeLeftOver {
		err = s.forgetWithMajority(stopped, running)
	} else {
		err = s.RemoveServers(stopped, Removal{By: "server " + s.Name, Reason: "it was started with --forget"})
	}
	if err != nil {
		return fmt.Errorf("--forget: %w", err)
	}
	if !mayBeLeftOver && s.Voters != last.Voters && s.Voters == len(running) {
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
	if !isDamaged && s.Voters == last.Voters && slices.Equal(forget, last.Forget) {
		return nil
	}
	mayBeLowered := last.Voters == 0 || s.Voters < last.Voters || last.IsShrinking
	next := listFlags{Voters: s.Voters, Forget: forget, IsShrinking: isScaled && isTooLong && mayBeLowered}
	err = s.State.saveFlags(next)
	if err != nil && self.ID == "" { // The disk may be full. Until the server has an id, its flags count as left over.
		s.unsavedFlags = &next
		return nil
	}
	return err
}

// forgetWithMajority takes the stopped servers off the list until they start again, if the running ones are a majority.
func (s *Service) forgetWithMajority(stopped, running []string) error {
	list := s.List()
	for _, name := range stopped {
		if err := list.CheckRemoval(name, running, running); errors.Is(err, serverlist.ErrUnknown) {
			return err
		}
	}
	if !list.HasMajority(running) {
		return nil
	}
	return s.ForgetServers(stopped)
}

// shrinkTo takes all but the running servers off the list. If the others could form a majority, they must not come back.
func (s *Service) shrinkTo(running []string, isScaled bool) error {
	list := s.List()
	if isScaled || list.HasMajority(running) {
		return s.ForgetServers(list.Down(running))
	}
	return s.RemoveServers(list.Down(running), Removal{By: "server " + s.Name, Reason: fmt.Sprintf("it was started with --voters %d", s.Voters)})
}
