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
	token := saved.TokenOf(l.name)
	pin, hasPin := enroll.PinIn(token)
	addrs, err := enroll.ParseAddresses(text)
	if !hasPin || err != nil {
		return ""
	}
	if _, err := (enroll.Client{Addr: addrs[0], Pin: pin, Proxy: http.ProxyFromEnvironment}).AwaitInfo(ctx); err != nil {
		return ""
	}
	return token
}
