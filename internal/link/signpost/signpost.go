// Package signpost tells the connections of a machine which NATS servers its cluster has now.
//
// The machine learns that from the servers, and its connections look it up. A [Post] travels in the ctx of
// transport.Dial, so that the public package needs no field for it.
package signpost

import (
	"context"
	"sync/atomic"
)

// Advice names NATS servers by their URLs, which are like tls://host:port.
type Advice struct {
	// Use replaces the URLs that a connection was given. It is not empty.
	Use []string
	// Shun has addresses that the cluster has given up. Another cluster with the same keys may have them by now.
	Shun []string
}

// A Post has the latest advice. It is safe for concurrent use.
type Post struct {
	urls   string
	advice atomic.Pointer[Advice]
}

// New returns a post for the connections that are given urls, with commas between them.
func New(urls string, first Advice) *Post {
	p := &Post{urls: urls}
	p.Set(first)
	return p
}

// Set replaces the advice. p may be nil.
func (p *Post) Set(a Advice) {
	if p != nil {
		p.advice.Store(&a)
	}
}

// Advice returns the latest advice, which the caller must not modify. It is zero if p is nil.
func (p *Post) Advice() Advice {
	if p == nil {
		return Advice{}
	}
	return *p.advice.Load()
}

type key struct{}

// With returns a ctx for dialing with p, which may be nil.
func With(ctx context.Context, p *Post) context.Context { return context.WithValue(ctx, key{}, p) }

// In returns the post from [With] if it is for urls, or else nil.
func In(ctx context.Context, urls string) *Post {
	if p, _ := ctx.Value(key{}).(*Post); p != nil && p.urls == urls {
		return p
	}
	return nil
}
