package main

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"

	"github.com/tandem-actors/tandem/cluster"
)

// save stands in for your database. Each holder of a key writes a file with its fencing number, and load takes the highest.
// So a holder that was frozen cannot overwrite what its successor has saved.
func save(ctx context.Context, state State) error {
	data, err := json.Marshal(state)
	if err != nil {
		return err
	}
	fence, _ := cluster.Fence(ctx)
	file := fmt.Sprintf("%x-%020d", sha256.Sum256([]byte(cluster.Key(ctx))), fence)
	if err := os.WriteFile(file, data, 0o600); err != nil {
		return err
	}
	return os.Rename(file, file+".twin") // Nobody loads half a file.
}

// load leaves state as it is if the device is new.
func load(ctx context.Context, state *State) error {
	files, err := filepath.Glob(fmt.Sprintf("%x-*.twin", sha256.Sum256([]byte(cluster.Key(ctx)))))
	if len(files) == 0 {
		return err
	}
	data, err := os.ReadFile(files[len(files)-1])
	if err != nil {
		return err
	}
	return json.Unmarshal(data, state)
}
