package helm_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"go.yaml.in/yaml/v3"
)

// at returns the part of v at a path of field names and list indexes, or nil.
func at(v any, path ...any) any {
	for _, step := range path {
		if i, isIndex := step.(int); isIndex {
			list, _ := v.([]any)
			if i >= len(list) {
				return nil
			}
			v = list[i]
			continue
		}
		fields, _ := v.(object)
		v = fields[step.(string)]
	}
	return v
}

// wantYAML fails t unless got is the value that the YAML text describes.
func wantYAML(t *testing.T, got any, text string) {
	t.Helper()
	var want any
	if err := yaml.Unmarshal([]byte(text), &want); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// A mesh would otherwise wait for the client of NATS, and take TLS on a port named http for plain HTTP.
func TestServices_declareTheProtocolOfEachPort(t *testing.T) {
	t.Parallel()
	for name, schemes := range map[string]struct{ registrar, node string }{
		"default": {"http", "http"}, "tls": {"https", "https"}, "server": {"https", "http"},
	} {
		want := map[any]string{8400: schemes.registrar, 8080: schemes.node, 4222: "tcp", 7946: "tcp", 7948: "tcp"}
		for id, o := range byName(t, render(t, name)) {
			if o["kind"] != "Service" {
				continue
			}
			for _, port := range at(o, "spec", "ports").([]any) {
				protocol := want[at(port, "port")]
				if at(port, "protocol") == "UDP" {
					protocol = "udp"
				}
				if at(port, "appProtocol") != protocol {
					t.Errorf("%s: %s has %v, want the appProtocol %q", name, id, port, protocol)
				}
			}
		}
	}
}

const balancer = `{"type":"LoadBalancer","port":443,"appProtocol":"kubernetes.io/wss","loadBalancerSourceRanges":["203.0.113.0/24"]}`

func TestServices_takePortsAndSourceRanges(t *testing.T) {
	t.Parallel()
	plain := objects(t, "registrar.service="+balancer, "gateway.service="+balancer, "gateway.ingress.enabled=true", `tls.secret="tls"`,
		`nodes.a={"image":{"repository":"a:1"},"go":{"enabled":true,"port":9000,"ingress":{"enabled":true},"service":`+balancer+`}}`)
	servers := objects(t, `server={"enabled":true,"address":"a.example"}`, "registrar.service="+balancer, "registrar.ingress.enabled=true")
	for name, all := range map[string]map[string]object{"tandem-gateway": plain, "tandem-node-a": plain, "tandem-server": servers} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			spec := all["Service/"+name]["spec"]
			wantYAML(t, at(spec, "loadBalancerSourceRanges"), "[203.0.113.0/24]")
			wantYAML(t, at(spec, "ports", 0, "port"), "443")
			wantYAML(t, at(spec, "ports", 0, "appProtocol"), "kubernetes.io/wss")
			wantYAML(t, at(all["Ingress/"+name], "spec", "rules", 0, "http", "paths", 0, "backend", "service", "port"), "number: 443")
		})
	}
	registrar := plain["Service/tandem-registrar"]["spec"]
	wantYAML(t, at(registrar, "loadBalancerSourceRanges"), "[203.0.113.0/24]")
	wantYAML(t, []any{at(registrar, "ports", 0, "port"), at(registrar, "ports", 1, "port")}, "[8400, 443]")
	wantYAML(t, at(plain["Service/tandem-nodes"], "spec", "ports", 1), "{name: http-go, port: 8401, targetPort: http-go, appProtocol: http}")
	if args := fmt.Sprint(at(pod(servers["StatefulSet/tandem-registrar"]), "containers", 0, "args")); !strings.Contains(args, "--front=a.example:443 ") {
		t.Errorf("machines do not learn the port 443: %s", args)
	}
}

func TestServices_refuseWhatCannotWork(t *testing.T) {
	t.Parallel()
	for set, want := range map[string]string{
		"gateway.service.loadBalancerSourceRanges={10.0.0.0/8}": "gateway.service.loadBalancerSourceRanges cannot restrict a ClusterIP service",
		"server.traefik.enabled=true":                           "are only for servers",
		"registrar.service.port=4222":                           "nodes expect NATS at that port",
		"server.enabled=true,gateway.service.port=80":           "the gateway is at /gateway",
	} {
		refused(t, []string{set}, want)
	}
}

func TestServices_letTraefikVerifyTheServers(t *testing.T) {
	t.Parallel()
	text := renderValues(t, example(t, "Behind Traefik"), "--namespace=a--b", "--set=keys.existingSecret=mine,registrar.service.annotations.c=d")
	all := byName(t, text)
	wantYAML(t, all["ServersTransport/tandem-server"]["spec"], "{serverName: tandem-server, rootCAs: [{secret: mine}]}")
	service := all["Service/tandem-server"]
	wantYAML(t, at(service, "metadata", "annotations"), "{c: d, traefik.ingress.kubernetes.io/service.serverstransport: a-b-tandem-server@kubernetescrd}")
	wantYAML(t, at(service, "spec", "ports", 0, "name"), "https") // For an Ingress, Traefik takes the scheme from this name.
	if !regexp.MustCompile(`--certificate-names=.*,tandem-server,`).MatchString(text) {
		t.Error("the servers' certificates lack the name tandem-server")
	}
}

func TestServices_letGatewaysVerifyTheServers(t *testing.T) {
	t.Parallel()
	for configMap, want := range map[string]string{"ca": "kind: ConfigMap, name: ca", "": "kind: Secret, name: tandem-keys"} {
		all := byName(t, renderValues(t, example(t, "Behind the Gateway API"), "--set=registrar.service.port=443,server.backendTLSPolicy.caConfigMap="+configMap))
		policy := all["BackendTLSPolicy/tandem-server"]["spec"]
		wantYAML(t, at(policy, "targetRefs"), `[{group: "", kind: Service, name: tandem-server}]`)
		wantYAML(t, at(policy, "validation"), `{hostname: tandem-server, caCertificateRefs: [{group: "", `+want+`}]}`)
		wantYAML(t, at(all["HTTPRoute/tandem-server"], "spec", "rules", 0, "backendRefs"), "[{name: tandem-server, port: 443}]")
	}
}
