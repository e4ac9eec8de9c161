package machine

import (
	"context"
	"slices"

	"github.com/tandem-actors/tandem/internal/command/saved"
	"github.com/tandem-actors/tandem/internal/enroll"
)

// savedTokenFor returns the token of an earlier login, if the server at one of addrs proves by its own certificate that it
// is of the same cluster. A proxy cannot prove that. It also returns that address. Otherwise both are empty.
func (l *login) savedTokenFor(ctx context.Context, addrs []string) (token, addr string) {
	token, known := saved.TokenForMove(l.name)
	pin, hasPin := enroll.PinIn(token)
	if !hasPin {
		return "", ""
	}
	clients := loginClients(addrs, pin)
	for i := range clients {
		clients[i].MayBeFronted = false
	}
	server, err := enroll.Choose(ctx, clients)
	if err != nil || slices.Contains(known, "https://"+server.Addr) { // At a known address, the user wants another token.
		return "", ""
	}
	if _, err := server.AwaitInfo(ctx); err != nil {
		return "", ""
	}
	return token, server.Addr
}
