package lease

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/base/namespace"
)

const (
	// maxLeaseSize is more than the bytes of an encoded [Lease], with the longest names and reason.
	maxLeaseSize = 2048
	// listRetry is how long a copy waits for the first part of a list before it asks again. The host may be changing.
	listRetry = time.Second
	// listTimeout is how long it waits for each part. Commands wait longer, so that they get the reason.
	listTimeout = 3 * time.Second
)

var errNoHost = errors.New("the copy that grants the leases does not answer; try again, or run: tandem check")

// listEncoding keeps times exact.
var listEncoding = must.Get(cbor.EncOptions{Time: cbor.TimeRFC3339Nano}.EncMode())

// listSubject is where copies ask the host for its leases. Nodes may not publish there.
func listSubject(realm string) string { return namespace.Of(realm) + "reg.leases" }

// A listQuestion has the arguments of [Shared.List].
type listQuestion struct {
	Name  string `cbor:"1,keyasint,omitempty"`
	Limit int    `cbor:"2,keyasint,omitempty"`
	Try   int    `cbor:"3,keyasint,omitempty"` // It tells the answers to a repeated question apart.
}

// A listPart is one of the messages that answer a [listQuestion].
type listPart struct {
	Leases []Lease `cbor:"1,keyasint,omitempty"`
	Try    int     `cbor:"2,keyasint,omitempty"`
	Offset int     `cbor:"3,keyasint,omitempty"`
	Count  int     `cbor:"4,keyasint,omitempty"` // Of the leases in all parts.
	Total  int     `cbor:"5,keyasint,omitempty"`
}

// leases returns what [Server.Leases] does, or false unless this copy is the host.
func (s *Shared) leases(name string, limit int) (list []Lease, total int, ok bool) {
	s.do(func(now instant) {
		if v := s.host.voting(now); v != nil {
			list, total = v.leases(name, limit)
			ok = true
		}
	})
	return first(list, limit), total, ok
}

// List returns what the host knows of name, or of all names if that is empty; see [Server.Leases].
func (s *Shared) List(ctx context.Context, name string, limit int) (list []Lease, total int, err error) {
	if list, total, ok := s.leases(name, limit); ok {
		return list, total, nil
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	parts, reply := make(chan listPart), inbox(identity.New())
	unsubscribe, err := s.cfg.Bus.Subscribe(reply, "", func(_, _ string, data []byte) {
		var part listPart
		if cbor.Unmarshal(data, &part) == nil {
			select {
			case parts <- part:
			case <-ctx.Done():
			}
		}
	})
	if err != nil {
		return nil, 0, fmt.Errorf("ask for the leases: %w", err)
	}
	defer unsubscribe()
	list = []Lease{}
	question := listQuestion{Name: name, Limit: limit}
	try, heard := 0, time.Now()
	for retry := time.After(0); time.Since(heard) < listTimeout; {
		select {
		case <-retry:
			retry = time.After(listRetry)
			if len(list) == 0 {
				question.Try++
				_ = s.cfg.Bus.Publish(listSubject(s.cfg.Realm), reply, must.Get(cbor.Marshal(question))) // It is repeated.
			}
		case part := <-parts:
			if part.Offset != len(list) || len(list) > 0 && part.Try != try {
				continue
			}
			list = append(list, part.Leases...)
			try, heard = part.Try, time.Now()
			if len(list) >= part.Count {
				return list, part.Total, nil
			}
		case <-ctx.Done():
			return nil, 0, context.Cause(ctx)
		}
	}
	return nil, 0, errNoHost
}

func (s *Shared) answerList(_, reply string, data []byte) {
	var q listQuestion
	if cbor.Unmarshal(data, &q) != nil || q.Limit < 0 || reply == "" {
		return
	}
	list, total, ok := s.leases(q.Name, q.Limit)
	size := max(s.cfg.Bus.MaxPayload()/maxLeaseSize, 1)
	for offset := 0; ok && offset < max(len(list), 1); offset += size {
		data, err := listEncoding.Marshal(listPart{list[offset:min(offset+size, len(list))], q.Try, offset, len(list), total})
		ok = err == nil && s.cfg.Bus.Publish(reply, "", data) == nil // The copy that asks has a deadline.
	}
}

func (s *Shared) answerHolder(_, reply string, name []byte) {
	if identity.CheckName(string(name)) != nil {
		sendHolding(s.cfg.Bus, reply, nil)
	} else if found, _, ok := s.leases(string(name), 1); ok {
		sendHolding(s.cfg.Bus, reply, found)
	}
}
