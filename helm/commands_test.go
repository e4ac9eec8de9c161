package helm_test

import (
	"encoding/json"
	"errors"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// What the tests need of a Kubernetes object.
type manifest struct {
	Kind     string
	Metadata struct{ Name string }
	Data     map[string]string
	Spec     struct {
		podSpec  `yaml:",inline"`
		Template struct{ Spec podSpec }
	}
}

type podSpec struct {
	InitContainers []container `yaml:"initContainers"`
	Containers     []container
	Volumes        []struct {
		ConfigMap struct{ Name string } `yaml:"configMap"`
	}
}

type container struct {
	Command, Args []string
	Env           []struct{ Name, Value string }
}

// manifests parses what the chart has rendered.
func manifests(t *testing.T, text string) (all []manifest) {
	t.Helper()
	for d := yaml.NewDecoder(strings.NewReader(text)); ; {
		var m manifest
		err := d.Decode(&m)
		if errors.Is(err, io.EOF) {
			return all
		}
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, m)
	}
}

// A command is one that the chart, or what stands in deploy, starts, with its
// environment and settings file. The tests of our commands read them from
// testdata, and check that they take all of it.
type command struct {
	Args     []string          `json:"args"`
	Env      map[string]string `json:"env,omitempty"`
	Settings string            `json:"settings,omitempty"`
}

func TestCommands_startAsBefore(t *testing.T) {
	t.Parallel()
	all := slices.Concat(unitCommands(t), composeCommands(t))
	for _, name := range cases(t) {
		all = append(all, commands(manifests(t, render(t, name)))...)
	}
	lines := make(map[string]bool)
	for _, c := range all {
		line, err := json.Marshal(c)
		if err != nil {
			t.Fatal(err)
		}
		lines[string(line)+"\n"] = true
	}
	compare(t, filepath.Join("testdata", "commands.jsonl"), strings.Join(slices.Sorted(maps.Keys(lines)), ""))
}

// commands returns those of ours that the pods among objects run.
func commands(objects []manifest) (all []command) {
	files := make(map[string]string)
	for _, m := range objects {
		if m.Kind == "ConfigMap" {
			files[m.Metadata.Name] = m.Data["node.yaml"]
		}
	}
	known := strings.NewReplacer("$(POD_NAME)", "pod-0", "$(POD_IP)", "10.0.0.1")
	for _, m := range objects {
		for _, pod := range []podSpec{m.Spec.podSpec, m.Spec.Template.Spec} {
			var settings string
			for _, v := range pod.Volumes {
				settings += files[v.ConfigMap.Name]
			}
			for _, c := range slices.Concat(pod.InitContainers, pod.Containers) {
				args := slices.Concat(c.Command, c.Args)
				if len(args) == 0 {
					continue // A stranger's.
				}
				for i := range args {
					args[i] = known.Replace(args[i])
				}
				switch args[0] = filepath.Base(args[0]); {
				case args[0] == "tandem" && args[1] == "server":
					args = args[1:]
				case args[0] == "tandem":
					args[0] = "node" // It has the other commands of tandem that the chart uses.
				}
				env := make(map[string]string)
				for _, v := range c.Env {
					if v.Value != "" {
						env[v.Name] = v.Value
					}
				}
				all = append(all, command{args, env, settings})
			}
		}
	}
	return all
}
