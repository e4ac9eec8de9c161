package gateway

import (
	"mime"
	"net/http"

	"github.com/tandem-actors/tandem/internal/codec/tagged"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// keepPlain prevents that the argument of w passes for the packed arguments of a Python function, unless the request
// says that it is such.
func keepPlain(w *job.Work, h http.Header) {
	switch {
	case tagged.HasMagic(w.Bytes):
		w.IsPlain = !isPacked(h, w.Bytes)
	case w.Expect != job.OnlyCBOR && tagged.MayHaveMagicText(w.Arg) && !isPacked(h, w.Arg):
		w.Arg = tagged.Escape(w.Arg)
	}
}

// needsBody reports whether keepPlain may need more than the start of a body of bytes.
func needsBody(h http.Header, start []byte) bool {
	_, parameters, _ := mime.ParseMediaType(h.Get("Content-Type")) // An invalid type declares nothing.
	return tagged.HasMagic(start) && parameters["format"] == ""
}

// isPacked reports whether the headers of a request declare its body as packed.
func isPacked(h http.Header, body []byte) bool {
	kind, parameters, _ := mime.ParseMediaType(h.Get("Content-Type")) // An invalid type declares nothing.
	if format, ok := parameters["format"]; ok {
		return format == tagged.Format
	}
	return isEarlierPython(h, kind) && tagged.IsArguments(body)
}

// isEarlierPython recognizes the Python package of the release that named no format. Its user may have replaced
// User-Agent, so the headers of its calls and those of its runs count, too.
func isEarlierPython(h http.Header, kind string) bool {
	switch {
	case h.Get("User-Agent") == "tandem-python":
		return true
	case kind == web.Bytes:
		return h.Get("Accept") == web.Frames+", "+web.Lines+";q=0.5"
	}
	return h.Get("X-Tandem-Unattended") != "" && h.Get("Accept") == "" && h.Get("Accept-Encoding") == ""
}
