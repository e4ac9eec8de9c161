//go:build unix

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"

	"github.com/tandem-actors/tandem/cluster"
)

// A life is one actor of a name, or one term of the singleton.
type life struct {
	name  string
	fence uint64
}

func lifeOf(ctx context.Context, name string) life {
	fence, _ := cluster.Fence(ctx)
	return life{name, fence}
}

// A row is what the store has for one name. A file stands for it, so it outlasts all copies.
type row struct {
	Fence   uint64
	Numbers []int
}

func (l life) load(ctx context.Context) (numbers []int, err error) {
	err = l.update(ctx, func(r *row) { numbers = r.Numbers })
	return numbers, err
}

func (l life) save(ctx context.Context, numbers ...int) error {
	return l.update(ctx, func(r *row) { r.Numbers = numbers })
}

// update changes a row, which it inserts if necessary. It fails if a later life has had the row.
func (l life) update(ctx context.Context, change func(*row)) (err error) {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	f, err := os.OpenFile(filepath.Join(os.Getenv("WEEK_DIR"), "store", l.name), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX); err != nil {
		return err
	}
	var r row
	if err := json.NewDecoder(f).Decode(&r); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if r.Fence > l.fence {
		return fmt.Errorf("%s has the fence %d, which is above %d", l.name, r.Fence, l.fence)
	}
	r.Fence = l.fence
	change(&r)
	text, err := json.Marshal(r)
	if err == nil {
		_, err = f.WriteAt(text, 0) // A kill cannot split one small write. Readers ignore the rest of a longer row.
	}
	return err
}
