package client

import (
	"encoding/json"
	"maps"
	"slices"
	"unicode/utf8"

	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job"
)

// bodyOf returns the body of the request for spec. JSON would replace bytes that are not UTF-8, so members of a program
// with such bytes go as base64.
func bodyOf(spec *job.Spec) []byte {
	p := spec.Program
	if p == nil {
		return spec.Arg
	}
	body := api.Program{Input: !spec.NoInput, Merge: p.Merge, Env: p.Env, Dir: p.Dir, Files: p.Files, Fetch: p.Fetch}
	if slices.ContainsFunc(p.Args, func(arg []byte) bool { return !utf8.Valid(arg) }) {
		body.ArgsBase64 = p.Args
	} else {
		for _, arg := range p.Args {
			body.Args = append(body.Args, string(arg))
		}
	}
	if !utf8.ValidString(p.Dir) {
		body.Dir, body.DirBase64 = "", []byte(p.Dir)
	}
	if slices.ContainsFunc(p.Fetch, isNotUTF8) {
		body.Fetch = nil
		for _, path := range p.Fetch {
			body.FetchBase64 = append(body.FetchBase64, []byte(path))
		}
	}
	if slices.ContainsFunc(slices.Collect(maps.Values(p.Env)), isNotUTF8) {
		body.Env, body.EnvBase64 = nil, make(map[string][]byte)
		for name, text := range p.Env {
			body.EnvBase64[name] = []byte(text)
		}
	}
	data, _ := json.Marshal(body) // These types cannot fail.
	return data
}

func isNotUTF8(text string) bool { return !utf8.ValidString(text) }
