package main

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/tandem-actors/tandem/cluster"
)

// load and save stand in for your database. A device has one directory, whose name ends with the fencing number of its
// twin. load renames it, so an earlier twin that was frozen can no longer save.
func load(ctx context.Context, state *State) (dir string, err error) {
	fence, _ := cluster.Fence(ctx)
	prefix := fmt.Sprintf("twin-%x-", sha256.Sum256([]byte(cluster.Key(ctx)))) // A key can be any text.
	dir = fmt.Sprintf("%s%020d", prefix, fence)
	found, _ := filepath.Glob(prefix + "*") // The pattern is valid.
	if len(found) == 0 {
		return dir, os.Mkdir(dir, 0o700)
	}
	if slices.Max(found) > dir {
		return "", errors.New("a later twin has the device")
	}
	if err := os.Rename(slices.Max(found), dir); err != nil {
		return "", err
	}
	data, err := os.ReadFile(dir + "/state.json")
	if errors.Is(err, os.ErrNotExist) {
		return dir, nil
	}
	return dir, cmp.Or(err, json.Unmarshal(data, state))
}

func save(dir string, state State) error {
	data, err := json.Marshal(state)
	if err != nil {
		return err
	}
	if err := os.WriteFile(dir+"/next", data, 0o600); err != nil {
		return err
	}
	return os.Rename(dir+"/next", dir+"/state.json") // Nobody loads half a file.
}
