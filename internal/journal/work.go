package journal

import (
	"context"
	"fmt"
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

// This file has the search for all work that runs or waits; see package work.

// maxWork is how many items a registrar's answer has at most. The decoder takes no longer array.
const maxWork = 2 * maxBatch

// answerWork fills b with the contexts and the waiting jobs of owner at this node, or with those of everyone. The
// answer may have room bytes.
func (n *Node) answerWork(owner string, room int, b *batch) {
	isService := n.serviceCheck()
	b.Events, b.Running = n.search(maxBatch, func(c work.Context) bool { return isSelected(c.Opener, owner) && !isService(c.Actor) })
	var waiting []work.Item
	if n.Waiting != nil {
		waiting = slices.DeleteFunc(n.Waiting(), func(i work.Item) bool { return !isSelected(i.Opener, owner) })
	}
	b.Waiting = *firstItems(waiting, maxBatch)
	for len(b.Waiting.Items) > 0 && len(must.Get(encoder.Marshal(b.Waiting))) > room/2 { // The contexts get the rest.
		halveItems(&b.Waiting)
	}
}

// isSelected reports whether the work of opener belongs to owner. An empty owner stands for everyone.
func isSelected(opener identity.ActorID, owner string) bool {
	return owner == "" || IsOwnedBy(opener.Name, owner)
}

// firstItems sorts items, and returns a list with at most limit of them.
func firstItems(items []work.Item, limit int) *work.List {
	slices.SortStableFunc(items, func(a, b work.Item) int {
		switch {
		case a.IsWaiting() == b.IsWaiting():
			return a.Since.Compare(b.Since)
		case a.IsWaiting():
			return 1
		}
		return -1
	})
	return &work.List{Items: items[:min(len(items), limit)], More: len(items) > limit}
}

func halveItems(list *work.List) {
	list.Items = list.Items[:len(list.Items)/2]
	list.More = true
}

// serveWork answers the request of FindWork.
func (l *Locator) serveWork(request []byte) []byte {
	var owner string
	if decoder.Unmarshal(request, &owner) != nil || len(owner) > identity.MaxName {
		return nil
	}
	nodes, _, uncertainty := l.match(func(identity.ActorID) bool { return false })
	answers, silent := askAll(l.Bus, newSubjects(l.Realm), nodes, question{Running: true, Owner: owner, Work: true}, len(nodes))
	list := workOf(answers, owner, l.actorsAmong(answers))
	switch {
	case len(silent) > 0:
		list.Doubt = "no answer from " + someNodes(silent)
	case uncertainty != "":
		list.Doubt = uncertainty
	}
	return must.Get(encoder.Marshal(list))
}

// actorsAmong reports which of the openers in answers are registered actors.
func (l *Locator) actorsAmong(answers []*batch) (isActor map[identity.UUID]bool) {
	isSeen := make(map[identity.UUID]bool)
	for _, b := range answers {
		for i := range b.Events {
			isSeen[b.Events[i].Peer.UUID] = true
		}
		for i := range b.Waiting.Items {
			isSeen[b.Waiting.Items[i].Opener.UUID] = true
		}
	}
	_, actors, _ := l.match(func(a identity.ActorID) bool { return isSeen[a.UUID] })
	isActor = make(map[identity.UUID]bool, len(actors))
	for _, a := range actors {
		isActor[a.UUID] = true
	}
	return isActor
}

// workOf returns the work of owner in the answers of nodes. As in [LocateOwned], the work of an actor has no owner.
func workOf(answers []*batch, owner string, isActor map[identity.UUID]bool) *work.List {
	var items []work.Item
	more := false
	for _, b := range answers {
		for i := range b.Events {
			e := &b.Events[i]
			items = append(items, work.Item{
				Opener: e.Peer, Actor: e.Actor, Endpoint: e.Endpoint, Context: e.Context, Since: e.Time,
				IsCanceled: !e.Canceller.IsZero(), ByActor: isActor[e.Peer.UUID],
			})
		}
		more = more || b.Running > len(b.Events)
		more = more || b.Waiting.More
		for _, i := range b.Waiting.Items {
			if i.Opener.Node.UUID == b.Node.UUID && isJSONTime(i.Since) { // A node speaks only for itself.
				items = append(items, work.Item{Opener: i.Opener, Actor: identity.ActorID{Name: clip(i.Actor.Name)}, Since: i.Since, ByActor: isActor[i.Opener.UUID]})
			}
		}
	}
	items = slices.DeleteFunc(items, func(i work.Item) bool { return owner != "" && i.ByActor })
	list := firstItems(items, maxWork)
	list.More = list.More || more
	return list
}

// someNodes names the first of nodes, and counts the others.
func someNodes(nodes []identity.NodeID) string {
	if len(nodes) == 1 {
		return nodes[0].Name
	}
	return fmt.Sprintf("%s and %d more", nodes[0].Name, len(nodes)-1)
}

// FindWork asks a registrar for the work of owner, or for all work if owner is empty. The error matches
// fault.ErrUnreachable if no registrar can be asked.
func (n *Node) FindWork(ctx context.Context, owner string) (list work.List, err error) {
	if err := n.askAndRetry(ctx, n.subjects.work(), owner, &list); err != nil {
		return work.List{}, fmt.Errorf("ask a registrar what runs and waits: %w", err)
	}
	return list, nil
}
