package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/cluster"
)

// A Line is what a user has said.
type Line struct{ User, Text string }

// The endpoint of a room, and its topic. The name of the room is the key of both.
const (
	Say   = cluster.Func[Line, cluster.None]("say")
	Lines = cluster.Topic[Line]("lines")
)

// A room is the only publisher of its lines, so all readers see them in the same order.
var room = cluster.Kind{
	Name:  "room",
	Idle:  10 * time.Minute,
	Allow: cluster.AllowAll, // Other copies may start rooms here.
	Serve: serveRoom,
}

func serveRoom(ctx context.Context, own *cluster.Nursery) ([]cluster.Endpoint, error) {
	name := cluster.Key(ctx)
	fmt.Printf("serving %q\n", name)
	say := func(ctx context.Context, line Line) (cluster.None, error) {
		return cluster.None{}, Lines.Publish(ctx, own.Node(), name, line)
	}
	var box cluster.Mailbox
	return box.Serve(Say.Serve(say)), nil
}

// listen shows the lines of a room until ctx is done. It need not know where the room is, or when it moves.
func listen(ctx context.Context, node *cluster.Node, name string, show func(text string)) error {
	lines := Lines.Subscribe(ctx, node, name)
	show("* welcome") // The subscription is in force, unless its first item is a refusal.
	for line, err := range lines {
		gap, isGap := errors.AsType[*cluster.Lagged](err)
		switch {
		case isGap && gap.Missed > 0:
			show(fmt.Sprintf("* you have missed %d lines", gap.Missed))
		case isGap: // A node was lost or cut off, so the count is unknown.
			show("* you may have missed lines")
		case errors.Is(err, cluster.ErrMoved):
			return errors.New("this server is stopping; connect to another")
		case err != nil:
			return err
		default:
			show(line.User + ": " + line.Text)
		}
	}
	return nil
}
