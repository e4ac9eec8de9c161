package helm_test

import (
	"fmt"
	"strings"
	"testing"
)

const goGroup = `nodes.app={"go":{"enabled":true,"port":8080},"image":{"repository":"app:1"}}`

func TestGo_getsItsSettingsFromTheEnvironment(t *testing.T) {
	t.Parallel()
	all := objects(t, goGroup, `nodes.app.drainGrace="1m"`, `node.extraArgs=["--log-level=debug"]`, `node.command=["/bin/tandem"]`,
		`node.config={"pools":{"model":{"command":["m"]}}}`, `tls.secret="tls"`, "serviceMonitor.enabled=true", `networkPolicy.httpFrom=[{"podSelector":{}}]`)
	app := all["Deployment/tandem-node-app"]
	for _, want := range []string{
		"image:app:1", "TANDEM_CLUSTER value:nats://tandem-registrar:4222", "TANDEM_KEYS value:/etc/tandem/keys", "TANDEM_NAME value:$(POD_NAME)",
		"TANDEM_HTTP value::8401", "containerPort:8401 name:http-go", "containerPort:8080 name:app", "path:/readyz port:http-go]",
		"TANDEM_LIMITS_DRAIN_GRACE value:1m", "terminationGracePeriodSeconds:76", "preStop", "tandem-gateway:false",
	} {
		if !strings.Contains(fmt.Sprint(app), want) {
			t.Errorf("the Deployment lacks %s: %v", want, app)
		}
	}
	if c := mainContainer(app); c["command"] != nil || c["args"] != nil || all["ConfigMap/tandem-node-app"] != nil {
		t.Errorf("the program has inherited what is meant for tandem start: %v", c)
	}
	for name, want := range map[string]string{
		"Service/tandem-node-app": "port:8080 targetPort:app",
		"Service/tandem-nodes":    "name:http-go port:8401 targetPort:http-go",
		"ServiceMonitor/tandem":   "map[path:/metrics port:http-go]",
	} {
		if got := fmt.Sprint(all[name]); !strings.Contains(got, want) {
			t.Errorf("%s lacks %s: %s", name, want, got)
		}
	}
}

func TestGo_mayBeTheDefaultOfAllGroups(t *testing.T) {
	t.Parallel()
	eachGroup(t, map[string]string{
		`{"replicas":0}`:       "<nil> [-v]",
		`{"command":["/app"]}`: "[/app] [-v]",
	}, func(workload object) any {
		return fmt.Sprint(mainContainer(workload)["command"], mainContainer(workload)["args"])
	}, "node.go.enabled=true", `node.image.repository="app:1"`, `node.extraArgs=["-v"]`)
}

// The policy of the other nodes may open port 8080 to all, because a gateway asks for a token.
func TestGo_opensItsPortOnlyOnRequest(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]string{
		"gateway.ingress.enabled=true":                                                  "",
		"nodes.app.go.ingress.enabled=true":                                             "[map[port:8080]]",
		`nodes.app.go.ingress.enabled=true,networkPolicy.httpFrom=[{"podSelector":{}}]`: "",
	} {
		all, open := objects(t, goGroup, value), ""
		for _, rule := range all["NetworkPolicy/tandem-go-app"]["spec"].(object)["ingress"].([]any) {
			if rule.(object)["from"] == nil {
				open += fmt.Sprint(rule.(object)["ports"])
			}
		}
		if open != want {
			t.Errorf("%s: everyone reaches %q, want %q", value, open, want)
		}
		if got := fmt.Sprint(all["NetworkPolicy/tandem-node"]); !strings.Contains(got, "operator:NotIn values:[app]") {
			t.Errorf("%s: the policy of the gateway selects the program: %s", value, got)
		}
	}
}

func TestGo_refusesWhatCannotWork(t *testing.T) {
	t.Parallel()
	const app = "nodes.a.go.enabled=true,nodes.a.image.repository=app:1,"
	for set, want := range map[string]string{
		"nodes.a.go.enabled=true":               "nodes.a: name the image of your program",
		"nodes.a.go.port=80":                    "without nodes.a.go.enabled=true",
		app + "nodes.a.apps={a:app}":            "reads neither config nor apps",
		app + "nodes.a.go.port=8401":            "choose another go.port",
		app + "nodes.a.go.ingress.enabled=true": "say in go.port",
		app + "nodes.a.image.repository=app":    "in image.tag",
		app + "serviceMonitor.enabled=true":     "where Prometheus is",
	} {
		refused(t, []string{set}, want)
	}
}
