package api

import (
	"github.com/tandem-actors/tandem/internal/job"
)

// A Program says how to run the program of a pool. The pool must allow Env, Dir, Files and Fetch.
type Program struct {
	Args       []string          `json:"args,omitempty" doc:"Added to the arguments of the pool's command."`
	ArgsBase64 [][]byte          `json:"args_base64,omitempty" doc:"In place of args, for arguments that are not UTF-8."`
	Input      bool              `json:"input,omitempty" doc:"Standard input follows as messages. Otherwise the program finds it ended."`
	Merge      bool              `json:"merge,omitempty" doc:"Standard error comes as standard output, in the order in which both are written."`
	Env        map[string]string `json:"env,omitempty" doc:"More variables for the program."`
	Dir        string            `json:"dir,omitempty" doc:"The working directory, relative to the usual one."`
	Files      bool              `json:"files,omitempty" doc:"The input begins with a tar archive, which is unpacked before the program starts. It implies input."`
	Fetch      []string          `json:"fetch,omitempty" doc:"Paths or patterns that come back as a tar archive, in the frames files."`

	EnvBase64   map[string][]byte `json:"env_base64,omitempty" doc:"In place of env, for values that are not UTF-8."`
	DirBase64   []byte            `json:"dir_base64,omitempty" doc:"In place of dir, for a name that is not UTF-8."`
	FetchBase64 [][]byte          `json:"fetch_base64,omitempty" doc:"In place of fetch, for paths that are not UTF-8."`
}

// ExecArgs returns the argument for the pool.
func (p *Program) ExecArgs() *job.ExecArgs {
	args := p.ArgsBase64
	for _, arg := range p.Args {
		args = append(args, []byte(arg))
	}
	a := &job.ExecArgs{Args: args, Merge: p.Merge, Env: p.Env, Dir: p.Dir + string(p.DirBase64), Files: p.Files, Fetch: p.Fetch}
	for _, path := range p.FetchBase64 {
		a.Fetch = append(a.Fetch, string(path))
	}
	if len(p.EnvBase64) > 0 {
		a.Env = make(map[string]string)
	}
	for name, text := range p.EnvBase64 {
		a.Env[name] = string(text)
	}
	return a
}

// TakesInput reports whether the client will send input.
func (p *Program) TakesInput() bool { return p.Input || p.Files }
