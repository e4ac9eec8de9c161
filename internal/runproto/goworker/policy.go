package goworker

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// A Policy is what a program declares for the runs of an endpoint.
type Policy struct {
	Limit    int
	Prefetch *bool
	Defaults Options
	Schedule *Schedule
	Err      error // The first mistake in it.
}

// Options are the fields of RunOptions in package cluster that an endpoint or its schedule can have.
type Options struct {
	Retries                        int
	RetryOn                        string
	RetryDelay, Timeout, LostAfter time.Duration
	DeployWait                     time.Duration `cbor:",omitempty"`
	Priority                       int
	Label                          string
	RequeueOnDrain                 bool
}

// MaxDeployWait is the longest wait for code that can take a run.
// Limit (runs): Longest `--deploy-wait`: {}. A longer one is refused.
const MaxDeployWait = 6 * 24 * time.Hour

// These are the ranges that the queue takes. A test in package manager compares them.
const (
	maxRetries    = 10_000
	maxRetryDelay = 3660 * 24 * time.Hour
	minLostAfter  = 10 * time.Second
	maxLostAfter  = 6 * 24 * time.Hour
)

// Check returns an error if an option for retries or times is out of range.
func (o *Options) Check() error {
	isUnknown := func(end string) bool {
		return !slices.Contains([]string{"error", "timeout", "drained", "lost"}, strings.TrimSpace(end))
	}
	switch {
	case o.Retries > maxRetries:
		return fmt.Errorf("want at most %d for Retries, not %d", maxRetries, o.Retries)
	case o.RetryOn != "" && slices.ContainsFunc(strings.Split(o.RetryOn, ","), isUnknown):
		return fmt.Errorf(`want some of "error,timeout,drained,lost" for RetryOn, not %.60q`, o.RetryOn)
	case o.RetryDelay < 0 || o.RetryDelay > maxRetryDelay:
		return fmt.Errorf("want 0 to 3660 days for RetryDelay, not %v", o.RetryDelay)
	case o.DeployWait > MaxDeployWait:
		return fmt.Errorf("want at most 6 days for DeployWait, not %v", o.DeployWait)
	case o.Timeout < 0:
		return fmt.Errorf("want a positive Timeout, not %v", o.Timeout)
	case o.LostAfter > 0 && (o.LostAfter < minLostAfter || o.LostAfter > maxLostAfter):
		return fmt.Errorf("want 10 seconds to 6 days for LostAfter, or a negative time for never, not %v", o.LostAfter)
	}
	return nil
}
