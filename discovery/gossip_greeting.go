package discovery

import "context"

// introduce sends an empty state to all other members whenever one joins, so that the new member need not wait for
// state exchanges to learn whether this registrar takes turns. It returns when ctx is done.
func (g *gossipGroup) introduce(ctx context.Context) {
	joined := make(chan struct{}, 1) // One signal stands for any number of joins.
	defer g.onChange(func(p peer) {
		if p.alive {
			select {
			case joined <- struct{}{}:
			default:
			}
		}
	})()
	for {
		g.greetAll()
		select {
		case <-joined:
		case <-ctx.Done():
			return
		}
	}
}

// greetAll tells all other members whether this registrar takes turns.
func (g *gossipGroup) greetAll() {
	for _, p := range g.members() {
		if p.name != g.self {
			g.Send(p.name, &message{Kind: kindState, Has: g.host.TakesTurns()})
		}
	}
}
