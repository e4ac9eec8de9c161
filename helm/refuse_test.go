package helm_test

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

// The schema names every mistake at once: where it is, and what would be right.
func TestChart_refusesNonsense(t *testing.T) {
	t.Parallel()
	for _, mistakes := range []map[string]string{
		{
			"registrar.replicas=0":                           "'/registrar/replicas': minimum: got 0, want 1",
			"registrar.env[0].nme=x":                         "additional properties 'nme' not allowed",
			"registrar.resources.limit.memory=1Gi":           "additional properties 'limit' not allowed",
			`registrar.podLabels.helm\.sh/chart=x`:           "propertyName 'helm.sh/chart'",
			"node.livenessProbe.timeout=3":                   "additional properties 'timeout' not allowed",
			"node.replicas=-1":                               "'/node/replicas': minimum: got -1, want 0",
			"node.replica=3":                                 "'/node': additional properties 'replica' not allowed",
			"node.actors=echo":                               "'/node/actors': got string, want array",
			"node.cancelGrace=3":                             "'/node/cancelGrace': got number, want string",
			"node.config.actors={echo}":                      "'/node/config': additional properties 'actors' not allowed",
			"node.config.pools.sort.workers=3":               "'/node/config/pools/sort': missing property 'command'",
			"node.env[0].name=POD_NAME":                      "'/node/env/0/name': 'not' failed",
			`node.podLabels.app\.kubernetes\.io/component=x`: "propertyName 'app.kubernetes.io/component'",
			"nodes.gpu.replica=3":                            "'/nodes/gpu': additional properties 'replica' not allowed",
			"nodes.gpu.kind=DaemonSet":                       "'/nodes/gpu/kind': value must be one of 'Deployment', 'StatefulSet'",
			"nodes.GPU.replicas=3":                           "'/nodes': additional properties 'GPU' not allowed",
			"image.pullPolicy=Sometimes":                     "'/image/pullPolicy': value must be one of 'IfNotPresent', 'Always', 'Never'",
			"image.repository=":                              "'/image/repository': minLength",
			"realm=A.b":                                      "'/realm': 'A.b' does not match",
			"nats.url=localhost":                             "'/nats/url': 'localhost' does not match",
			"networkPolicy.enabled=maybe":                    "'/networkPolicy/enabled': got string, want boolean",
			"fullnameOverride=Actors":                        "'/fullnameOverride': 'Actors' does not match",
		},
		{
			"registrar.replicas=many":             "'/registrar/replicas': got string, want integer",
			"registrar.env[0].name=POD_IP":        "'/registrar/env/0/name': 'not' failed",
			"registrar.history.size=2Gi":          "'/registrar/history/size': '2Gi' does not match pattern",
			"registrar.dashboardURL=example.com":  "'/registrar/dashboardURL': 'example.com' does not match pattern",
			"nodes=3":                             "'/nodes': got number, want object",
			"node.cancelGrace=soon":               "'/node/cancelGrace': 'soon' does not match pattern",
			"nats.url=nats://me:secret@nats:4222": "'/nats/url'",
			"image.repository=null":               "'/image': missing property 'repository'",
			"fullnameOverride=1a":                 "'/fullnameOverride': '1a' does not match",
		},
	} {
		sets := slices.Sorted(maps.Keys(mistakes))
		refused(t, sets, slices.Collect(maps.Values(mistakes))...)
	}
}

// What each may be, but not together, is refused with the reason.
func TestChart_refusesWhatCannotWork(t *testing.T) {
	t.Parallel()
	for set, want := range map[string]string{
		"image.repository=x@" + digest + ",image.tag=v1":                                                 "image: x@" + digest + " already says which image to run; remove the tag v1",
		"node.resources.limits.memory=1Gi,nodes.a.resources.requests.memory=2G":                          "nodes.a.resources: requests.memory is 2G, but limits.memory is only 1Gi",
		"node.serviceAccount.annotations.a=b":                                                            "nodes.default.serviceAccount: only an account that the chart creates gets annotations",
		"node.serviceAccount.create=true,node.serviceAccount.name=tandem,serviceAccount.annotations.a=b": "the account tandem is already created with other annotations",
		"registrar.replicas=2":                                                                   "neither can tell whether the other died or itself was cut off; take 1 or 3",
		"node.volumeClaimTemplates[0].metadata.name=x":                                           "only the pods of a StatefulSet have claims of their own",
		"nodes.gpu.autoscaling.enabled=true,nodes.gpu.autoscaling.minReplicas=11":                "nodes.gpu.autoscaling: at most 10, but at least 11 nodes",
		"insecure=true,nats.url=nats://n:1,networkPolicy.egress.enabled=true":                    "nothing could reach nats://n:1; say in networkPolicy.egress.extra",
		"registrar.database.secret=x,networkPolicy.egress.enabled=true":                          "no registrar could reach the database; say in networkPolicy.egress.extra",
		"nats.url=nats://n:1":                                                                    "say in nats.credentials.secret who the cluster is there",
		"nats.credentials.secret=x":                                                              "say in nats.url where",
		"insecure=true,tls.secret=x":                                                             "tls: certificates are part of the cluster's keys",
		"tls.secret=x,nats.url=nats://n:1,nats.credentials.secret=y":                             "with tls its processes want TLS of that NATS, too",
		"tls.secret=x,tls.issuerRef.name=y":                                                      "cert-manager would overwrite the Secret x",
		"nodes.default=null,gateway.ingress.enabled=true":                                        "gateway: no group of nodes serves it",
		"node.gateway=false,gateway.service.type=LoadBalancer":                                   "gateway: no group of nodes serves it",
		"networkPolicy.enabled=false,networkPolicy.egress.enabled=true":                          "networkPolicy.egress: there is no policy with networkPolicy.enabled=false",
		"gateway.ingress.enabled=true,registrar.ingress.enabled=true":                            "registrar.ingress and gateway.ingress: both would serve all of any host",
		"gateway.httpRoute.enabled=true":                                                         "gateway.httpRoute.parentRefs: name the Gateway",
		"insecure=true,gateway.ingress.enabled=true":                                             "gateway: with insecure=true whoever reaches its service may run and cancel everything",
		"insecure=true,serviceMonitor.enabled=true":                                              "say in networkPolicy.metricsFrom where Prometheus is",
		"insecure=true,registrar.service.type=NodePort":                                          "registrar: with insecure=true",
		"fullnameOverride=a-name-of-forty-letters-which-is-allowed,nodes.long-winded.replicas=1": "choose a shorter name",
	} {
		t.Run(set, func(t *testing.T) {
			t.Parallel()
			refused(t, []string{set}, want)
		})
	}
}

// refused fails t unless the chart refuses the values, and says all that is wanted.
func refused(t *testing.T, sets []string, want ...string) {
	t.Helper()
	args := []string{"template", "tandem", "tandem"}
	for _, set := range sets {
		args = append(args, "--set", set)
	}
	_, stderr, err := helm(t, args...)
	for _, one := range want {
		if err == nil || !strings.Contains(stderr, one) {
			t.Errorf("%v: %v\n%s\nwant %q", sets, err, stderr, one)
		}
	}
}
