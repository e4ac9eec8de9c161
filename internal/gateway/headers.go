package gateway

import (
	"net/http"
	"reflect"
	"strings"
	"sync"

	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/link/webcore"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// startHeaders has the headers that a request may have if it starts work: those of [Options], and those that clients and
// servers add to any request.
var startHeaders = sync.OnceValue(func() map[string]bool {
	names := map[string]bool{
		api.HeaderClient: true, api.HeaderReads: true, web.HeaderAs: true, web.HeaderPart: true,
		webcore.HeaderFailover: true, webcore.HeaderServers: true,
	}
	for _, input := range []reflect.Type{reflect.TypeFor[Options](), reflect.TypeFor[Caller]()} {
		for _, field := range reflect.VisibleFields(input) {
			names[field.Tag.Get("header")] = true
		}
	}
	return names
})

// checkHeaders refuses a header of Tandem's that no start reads. With a misspelled delay, the work would begin at once.
func checkHeaders(all http.Header) error {
	for name := range all {
		if strings.HasPrefix(name, "X-Tandem-") && !startHeaders()[name] {
			return web.Problemf(http.StatusBadRequest, "invalid", "%.64s is no header of a request that starts work", name).
				WithHint("correct it, or leave it out; /openapi.json lists the headers")
		}
	}
	return nil
}
