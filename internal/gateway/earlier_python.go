package gateway

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/internal/codec/tagged"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// Up to release 0.6, the Python package sends and reads tags without saying so. This file recognizes it.

// isEarlierPython reports whether a request is from the client of such a package. Its user may have replaced User-Agent,
// so the headers of its streams and those of its other requests count, too.
func isEarlierPython(h http.Header) bool {
	agent, accept := h.Get("User-Agent"), h.Get("Accept")
	switch {
	case h.Get(api.HeaderReads) != "", strings.HasPrefix(agent, "Go-http-client/"):
		return false
	case agent == "tandem-python", accept == web.Frames+", "+web.Lines+";q=0.5":
		return true
	}
	isOurs := h.Get("X-Tandem-Unattended") != "" || h.Get(web.HeaderPart) != ""
	return isOurs && accept == "" && h.Get("Accept-Encoding") == ""
}

// isEarlierApp reports whether a request for the results of earlier work is from an app of such a package, which uses
// http.client. granted may be nil.
func isEarlierApp(h http.Header, granted *grant.Grant) bool {
	isHTTPClient := h.Get("User-Agent") == "" && h.Get("Accept-Encoding") == "identity"
	mayBeApp := granted != nil && granted.MayBeApp
	return mayBeApp && isHTTPClient && h.Get(api.HeaderReads) == ""
}

// forEarlierApp returns a result in that format for such an app, which ignores the format and judges by the content. So a
// plain value that it would take for tags is written in tags.
func forEarlierApp(format string, result []byte) ([]byte, error) {
	if format == tagged.FormatTags || tagged.EarlierAnswerFormat(result) != tagged.FormatTags {
		return result, nil
	}
	if tagged.HasMagicText(result) {
		head := slices.Concat([]byte("["), result, []byte(",[]]"))
		return json.Marshal(append(binary.BigEndian.AppendUint32([]byte(tagged.Magic), uint32(len(head))), head...))
	}
	decoder := json.NewDecoder(bytes.NewReader(result))
	decoder.UseNumber()
	var v any
	if err := decoder.Decode(&v); err != nil {
		return nil, err
	}
	return json.Marshal(withPairs(v))
}

// withPairs writes each object in v that has a key like a tag as the tag $dict. It changes v.
func withPairs(v any) any {
	switch v := v.(type) {
	case []any:
		for i := range v {
			v[i] = withPairs(v[i])
		}
	case map[string]any:
		var pairs [][2]any
		isLikeTag := false
		for _, key := range slices.Sorted(maps.Keys(v)) {
			v[key] = withPairs(v[key])
			pairs = append(pairs, [2]any{key, v[key]})
			isLikeTag = isLikeTag || strings.HasPrefix(key, "$")
		}
		if isLikeTag {
			return map[string]any{"$dict": pairs}
		}
	}
	return v
}
