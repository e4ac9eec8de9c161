//go:build linux

package e2e_test

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// The pods of the chart run as it renders them, and Prometheus scrapes what its ServiceMonitor names.
func TestOperator_chartFeedsPanelsAndAlerts(t *testing.T) {
	operate(t, "helm", "prometheus", "promtool")
	programs := t.TempDir()
	runBuildStep(t, ".", "go", "build", "-ldflags=-w", "-o", programs, "./testdata/busy")
	for shape, value := range map[string]string{"servers": "server.enabled=true", "registrars": "server.enabled=false"} {
		t.Run(shape, func(t *testing.T) {
			t.Parallel()
			r := install(t, value, "registrar.replicas=3", "keys.creator=hook", "serviceMonitor.enabled=true", "networkPolicy.enabled=false",
				"node.replicas=1", "nodes.app.go.enabled=true", "nodes.app.image.repository=busy", "nodes.app.image.tag=v1",
				"node.config.pools.env.command={env}", "node.config.pools.env.protocol=lines")
			r.startPods("tandem-registrar")
			r.startPods("tandem-node-app", filepath.Join(programs, "busy"))
			r.scrape()
			hasTLS := shape == "servers"
			var ofPools []panel
			for _, p := range r.panels() {
				switch empty := p.FieldConfig.Defaults.NoValue; {
				case empty == "Only for pools" && strings.Contains(p.Title, "only for pools"):
					ofPools = append(ofPools, p)
				case empty != "Only with TLS" || hasTLS:
					r.draws(p)
				}
			}
			if shape == "servers" {
				r.shows("the gateway of each server is scraped", `count(count by (pod) (tandem_gateway_requests_total)) == 3`)
			}
			r.shows("each registrar counts once", "sum(tandem_registrar_ready) == 3")

			r.startPods("tandem-node")
			for _, p := range ofPools {
				r.draws(p)
			}
			r.shows("all targets answer", "min(up) == 1")
			r.feedsAlerts(hasTLS)
		})
	}
}

// feedsAlerts checks that Prometheus has each metric that an alert uses. For one that exists only during a fault, it
// looks for another that the same code serves.
func (d *deployment) feedsAlerts(hasTLS bool) {
	d.Helper()
	standIns := map[string]string{
		"tandem_queue_hold": "tandem_queue_runs_held", "tandem_silent_node_settle_time_seconds": "tandem_runs_unknown",
		"tandem_schedule_failures": "tandem_schedules_failing", "tandem_function_failing": "tandem_functions_failing",
		"tandem_machine_vanished": "tandem_machines_vanished",
	}
	used := regexp.MustCompile(`\btandem_\w+`).FindAllString(d.quote("deploy/monitoring/alerts.yaml", "(?s)(.*)"), -1)
	for _, name := range slices.Compact(slices.Sorted(slices.Values(used))) {
		isLabel := slices.Contains([]string{"tandem_pool", "tandem_node", "tandem_node_uuid", "tandem_actor_kind", "tandem_task_outcome"}, name)
		needsServers := strings.HasPrefix(name, "tandem_certificate") || strings.HasPrefix(name, "tandem_machine")
		if !isLabel && (hasTLS || !needsServers) {
			d.shows("an alert gets "+name, cmp.Or(standIns[name], name))
		}
	}
}

// A chartObject has the fields of the chart's objects that a release needs.
type chartObject struct {
	Kind     string
	Metadata struct {
		Name   string
		Labels map[string]string
	}
	Data map[string]string
	Spec struct {
		Replicas int
		Selector map[string]any
		Ports    []struct {
			Name   string
			Target string `yaml:"targetPort"`
		}
		Template  podTemplate
		Endpoints []monitorEndpoint
	}
}

type podTemplate struct {
	Metadata struct{ Labels map[string]string }
	Spec     struct {
		Containers []struct {
			Command, Args []string
			Env           []struct{ Name, Value string }
			Ports         []struct {
				Name   string
				Number int `yaml:"containerPort"`
			}
		}
	}
}

type monitorEndpoint struct {
	Port, Path, Scheme string
	Authorization      *struct{ Credentials struct{ Key string } }
	TLS                *struct {
		CA         struct{ Secret struct{ Key string } }
		ServerName string `yaml:"serverName"`
	} `yaml:"tlsConfig"`
	Relabelings []struct {
		Action, Replacement string
		Target              string `yaml:"targetLabel"`
	}
}

// A chartRelease does the work of Kubernetes and of the Prometheus operator for the chart, in a lab.
type chartRelease struct {
	*deployment
	objects []chartObject
	pods    []chartPod
}

type chartPod struct {
	*host
	podTemplate
	workload string
}

// install renders the chart with these values, writes its files, and gives each pod a host.
func install(t *testing.T, values ...string) *chartRelease {
	t.Helper()
	r := &chartRelease{deployment: &deployment{lab: newLab(t, "desk"), dir: t.TempDir()}}
	r.desk = r.hosts[0]
	text, err := exec.CommandContext(soon(t), "helm", "template", "tandem", "../helm/tandem", "--set", strings.Join(values, ",")).CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	for all := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var o chartObject
		if err := all.Decode(&o); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		r.add(o)
	}
	hosts := "127.0.0.1 localhost\n"
	for _, service := range r.ofKind("Service") {
		for _, pod := range r.podsOf(service) {
			hosts += pod.ip + " " + service.Metadata.Name + "\n"
		}
	}
	put(t, filepath.Join(r.dir, "hosts"), hosts)
	return r
}

func (r *chartRelease) add(o chartObject) {
	r.objects = append(r.objects, o)
	for name, value := range o.Data {
		if o.Kind != "Secret" {
			put(r.T, filepath.Join(r.dir, "settings", name), value)
			continue
		}
		key, err := base64.StdEncoding.DecodeString(value)
		path := filepath.Join(r.dir, "keys", name)
		put(r.T, path, string(key))
		if err := errors.Join(err, os.Chmod(path, 0o600)); err != nil {
			r.Fatal(err)
		}
	}
	for i := range o.Spec.Replicas {
		r.pods = append(r.pods, chartPod{r.addHost(fmt.Sprint(o.Metadata.Name, "-", i)), o.Spec.Template, o.Metadata.Name})
	}
}

func (r *chartRelease) ofKind(kind string) []chartObject {
	return slices.DeleteFunc(slices.Clone(r.objects), func(o chartObject) bool { return o.Kind != kind })
}

func selects(selector map[string]any, labels map[string]string) bool {
	return !slices.ContainsFunc(slices.Collect(maps.Keys(selector)), func(key string) bool { return selector[key] != labels[key] })
}

func (r *chartRelease) podsOf(service chartObject) []chartPod {
	return slices.DeleteFunc(slices.Clone(r.pods), func(p chartPod) bool { return !selects(service.Spec.Selector, p.Metadata.Labels) })
}

// startPods starts the pods of a workload. entrypoint stands for that of its image. ip gives each pod mounts of its own, so
// only the pods see the names of the services.
func (r *chartRelease) startPods(workload string, entrypoint ...string) {
	r.Helper()
	for _, pod := range r.pods {
		if pod.workload != workload {
			continue
		}
		c, state := pod.Spec.Containers[0], r.TempDir()
		local := strings.NewReplacer("$(POD_NAME)", pod.name, "$(POD_IP)", pod.ip, "/bin/", bin+"/", "/etc/tandem", r.dir, "/var/lib", state)
		args := append([]string{"netns", "exec", pod.ns(), "sh", "-ec", `mount --bind "$0" /etc/hosts; exec "$@"`, filepath.Join(r.dir, "hosts")}, entrypoint...)
		for _, arg := range slices.Concat(c.Command, c.Args) {
			args = append(args, local.Replace(arg))
		}
		env := []string{"HOME=" + state, "XDG_CONFIG_HOME=", "XDG_STATE_HOME="}
		for _, variable := range c.Env {
			env = append(env, variable.Name+"="+local.Replace(variable.Value))
		}
		launch(r.T, env, exec.Command("ip", args...))
	}
}

// scrape starts Prometheus with a job for each endpoint of the ServiceMonitor.
func (r *chartRelease) scrape() {
	r.Helper()
	type object = map[string]any
	monitor := r.ofKind("ServiceMonitor")[0].Spec
	selector, _ := monitor.Selector["matchLabels"].(object)
	var jobs []object
	for i, e := range monitor.Endpoints {
		var targets, relabelings []object
		for _, service := range r.ofKind("Service") {
			if selects(selector, service.Metadata.Labels) {
				targets = append(targets, r.targetsOf(service, e.Port)...)
			}
		}
		for _, rule := range e.Relabelings {
			relabelings = append(relabelings, object{"action": rule.Action, "target_label": rule.Target, "replacement": rule.Replacement})
		}
		job := object{"job_name": fmt.Sprint(i), "metrics_path": e.Path, "scheme": cmp.Or(e.Scheme, "http"), "static_configs": targets, "relabel_configs": relabelings}
		if e.Authorization != nil {
			job["authorization"] = object{"credentials_file": "keys/" + e.Authorization.Credentials.Key}
		}
		if e.TLS != nil {
			job["tls_config"] = object{"ca_file": "keys/" + e.TLS.CA.Secret.Key, "server_name": e.TLS.ServerName}
		}
		jobs = append(jobs, job)
	}
	text, err := yaml.Marshal(object{"global": object{"scrape_interval": "3s"}, "scrape_configs": jobs})
	if err != nil {
		r.Fatal(err)
	}
	config := filepath.Join(r.dir, "prometheus.yaml")
	put(r.T, config, string(text))
	launch(r.T, nil, exec.Command("ip", "netns", "exec", r.desk.ns(), "prometheus", "--config.file="+config, "--storage.tsdb.path="+r.TempDir()))
}

// targetsOf returns the pods of service that have its port of that name, with the labels that the operator gives them.
func (r *chartRelease) targetsOf(service chartObject, name string) (targets []map[string]any) {
	for _, port := range service.Spec.Ports {
		for _, pod := range r.podsOf(service) {
			for _, own := range pod.Spec.Containers[0].Ports {
				if port.Name == name && own.Name == port.Target {
					labels := map[string]string{"job": service.Metadata.Name, "pod": pod.name, "endpoint": name}
					targets = append(targets, map[string]any{"targets": []string{fmt.Sprint(pod.ip, ":", own.Number)}, "labels": labels})
				}
			}
		}
	}
	return targets
}
