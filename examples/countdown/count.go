package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/cluster"
)

// Count counts down from a number. It sends each step, and returns a last word.
const Count = cluster.Task[int, cluster.None, cluster.None, int, string]("count")

var errTooHigh = errors.New("too high")

// count is the endpoint.
func count(ctx context.Context, c *cluster.Child[cluster.None, cluster.None, int], from int) (string, error) {
	if from > 1000 {
		return "", errTooHigh
	}
	if err := c.Started(ctx, cluster.None{}); err != nil {
		return "", err
	}
	for n := from; n > 0; n-- {
		if err := c.Send(ctx, n); err != nil {
			return "", err
		}
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
			fmt.Println("stopped:", context.Cause(ctx))
			return "", context.Cause(ctx)
		}
	}
	return "liftoff", nil
}

// watch is its caller.
func watch(ctx context.Context, node *cluster.Node, from int) (string, error) {
	pad, err := node.Find(ctx, "pad")
	if err != nil {
		return "", err
	}
	return Count.Open(ctx, pad, from,
		func(ctx context.Context, c *cluster.Parent[cluster.None, int, string], _ cluster.None) error {
			for n, err := range c.All(ctx) {
				if err != nil {
					return err
				}
				fmt.Println(n)
			}
			return nil
		})
}
