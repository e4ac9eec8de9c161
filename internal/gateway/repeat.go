package gateway

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/url"
	"slices"

	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/codec/meaning"
	"github.com/tandem-actors/tandem/internal/codec/tagged"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/stored"
)

// This file says which requests with the same id or key are repeats of each other.

const (
	// Limit (runs): Argument whose repeat with an id or a key may have another order: {bytes}, or {maxComparedCheaply bytes} from
	// Go or with `run_id`. A larger repeat must have the same bytes, unless it is from Python.
	maxCompared        = 1 << 20
	maxComparedCheaply = 4 << 10
)

// hashes covers all that must be the same when owner repeats the request. Only that of a program needs its query, which
// hashes changes. format is that of body.
func (in *runInput) hashes(owner string, query url.Values, body []byte, format string) queue.RequestHashes {
	options := in.describe(owner, query, format)
	sum := func(kind string, argument []byte) (request [sha256.Size]byte) {
		hash := sha256.New()
		// A write to a hash never fails.
		_, _ = hash.Write(slices.Concat([]byte(kind), options))
		_, _ = hash.Write(argument)
		hash.Sum(request[:0])
		return request
	}
	all := queue.RequestHashes{sum("", body)}
	if tagged.IsFromGo(format) && !isBinary(in.Type) {
		// These come first, because a stored claim has only the first hash.
		for i, form := range stored.HashedForms(body) {
			all = slices.Insert(all, i, sum("", form))
		}
	}
	if in.Fresh && in.Key == "" { // The client has made up the id, and repeats only these very bytes.
		return all
	}
	if format == tagged.FormatTags && in.mode.Policy().AtLeastOnce && in.mode.LostAfter == 0 {
		// A stored hash may have the preset of a Python function as its single options, without its lease.
		spelled := *in
		spelled.mode.Options = in.mode.Spelled(actorname.IsEntity(in.Name))
		spelled.mode.LostAfter = 0
		all = append(all, spelled.hashes(owner, query, body, format)...)
	}
	if in.Digest != "" {
		all = append(all, sum("digest ", []byte(in.Digest)))
	}
	if len(body) > in.maxCompared(format) {
		return all
	}
	if kind, value, ok := in.meaningOf(body, format); ok {
		all = append(all, sum(kind, value[:]))
	}
	return all
}

// maxCompared returns up to which size the value of a body is hashed. That takes a hundred times longer than hashing its
// bytes, so it is worth little where repeats have the same bytes: from Go, which sorts maps, and with a made-up id.
func (in *runInput) maxCompared(format string) int {
	isMadeUp := in.Key == "" && !in.mode.IsUsersID
	if isMadeUp || tagged.IsFromGo(format) && !isBinary(in.Type) {
		return maxComparedCheaply
	}
	return maxCompared
}

// meaningOf returns the hash of the value in body, and a text for its format. Plain bytes have none.
func (in *runInput) meaningOf(body []byte, format string) (kind string, value meaning.Hash, ok bool) {
	switch {
	case in.Type == web.CBOR:
		value, ok = meaning.OfCBOR(body)
	case in.Type == web.Bytes && format != tagged.FormatTags:
		return "", value, false
	case format == tagged.FormatTags:
		value, ok = meaning.OfTagged(body)
		return "tagged ", value, ok
	default:
		value, ok = meaning.OfJSON(body)
	}
	return "value ", value, ok
}

// describe returns all of a request that its hashes cover, except for the argument. Histories keep those, so the text of a
// request must never change.
func (in *runInput) describe(owner string, query url.Values, format string) []byte {
	var text bytes.Buffer
	// A write to a buffer never fails.
	if in.Key == "" { // Unlike keys, ids are common to all owners.
		_, _ = fmt.Fprintf(&text, "owner %q ", owner)
	}
	_, _ = fmt.Fprintf(&text, "%q %q %q %t ", in.Name, in.Endpoint, in.Type, in.mode.Unattended > 0)
	if in.program != nil {
		query.Del(api.ParamCall)
		query.Del(api.ParamTied)
		query.Del(api.ParamRun)
		query.Del(api.ParamFresh)
		query.Del(api.ParamLostAfter)
		_, _ = fmt.Fprintf(&text, "program %q ", query.Encode())
	}
	in.mode.AddTo(&text, in.Name, format)
	return text.Bytes()
}

// findByStoredCommand answers with the run that has the user's id and the hash of a [stored.Command] for the work, or
// returns nil. Those hashes are only looked up. Stored with a new run, they would let a request with other options repeat it.
func (s *start) findByStoredCommand(ctx context.Context) *answer {
	if in := s.in; in.Key != "" || !in.mode.IsUsersID || !in.mode.Queue {
		return nil
	}
	var hashes queue.RequestHashes
	for _, hash := range commandOf(&s.work).Hashes() {
		hashes = append(hashes, hash)
	}
	spec := s.work.Spec
	spec.Request, spec.Aliases = hashes.Split()
	ctx = s.node.Internal(door.Key{}).As(ctx, s.j.By, s.in.mode.Run)
	switch run, ok, err := s.starter().Repeated(ctx, s.in.Name, spec); {
	case ok:
		return &answer{run: &run, isReplay: true}
	case err == nil, errors.Is(err, runs.ErrKeyReused), queue.IsRefused(err, queue.IDReused):
		return nil
	default: // The request may be a repeat, so its client must not be told to use a new id.
		return failure(api.ExplainStart(err))
	}
}

func commandOf(w *job.Work) stored.Command {
	c := stored.Command{Actor: w.Actor, Endpoint: w.Endpoint}
	if p := w.Program; p != nil {
		c.Env, c.Dir = p.Env, p.Dir
		for _, arg := range p.Args {
			c.Args = append(c.Args, string(arg))
		}
		return c
	}
	c.Argument = w.Arg
	if len(w.Arg) > maxCompared {
		return c
	}
	if value, ok := meaning.OfJSON(w.Arg); ok {
		c.Value = value[:]
	}
	return c
}
