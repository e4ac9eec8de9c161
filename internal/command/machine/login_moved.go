package machine

import (
	"context"
	"net/http"

	"github.com/tandem-actors/tandem/internal/command/saved"
	"github.com/tandem-actors/tandem/internal/enroll"
)

// savedTokenFor returns the token of an earlier login, if the server at the address text proves by its own certificate
// that it is of the same cluster. A proxy cannot prove that. Otherwise the result is empty.
func (l *login) savedTokenFor(ctx context.Context, text string) string {
	addrs, err := enroll.ParseAddresses(text)
	if err != nil {
		return ""
	}
	token := saved.TokenForMove(l.name, "https://"+addrs[0])
	pin, hasPin := enroll.PinIn(token)
	if !hasPin {
		return ""
	}
	if _, err := (enroll.Client{Addr: addrs[0], Pin: pin, Proxy: http.ProxyFromEnvironment}).AwaitInfo(ctx); err != nil {
		return ""
	}
	return token
}
