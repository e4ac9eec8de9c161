package helm_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// withClaims returns a StatefulSet with claims of 1Gi, as Kubernetes stores it.
func withClaims(replicas int, names ...string) string {
	var claims []string
	for _, name := range names {
		claims = append(claims, fmt.Sprintf(`{"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": %q, "creationTimestamp": null},
			"spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}, "volumeMode": "Filesystem"}, "status": {"phase": "Pending"}}`, name))
	}
	return fmt.Sprintf(`{"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "s", "annotations": {"tandem-protocol": %q}},
		"spec": {"replicas": %d, "template": {"spec": {"containers": [{"image": "tandem"}]}}, "volumeClaimTemplates": [%s]}}`, protocol, replicas, strings.Join(claims, ","))
}

// claim returns a claim of the values. more has further fields of its spec.
func claim(name, size, more string) string {
	return fmt.Sprintf(`{"metadata":{"name":%q,"labels":{}},"spec":{"accessModes":["ReadWriteOnce"],"resources":{"requests":{"storage":%s}}%s}}`, name, size, more)
}

// upgradeVolumes returns the chart's refusal of values, if any. The release has those registrars, and two nodes with the claims a and b.
func upgradeVolumes(t *testing.T, registrars string, values ...string) string {
	t.Helper()
	args := []string{
		"template", "tandem", "tandem", "--dry-run=server", "--namespace=default",
		"--kubeconfig=" + kubeconfigWith(t, map[string]string{
			statefulSets + "tandem-registrar": registrars,
			statefulSets + "tandem-node":      withClaims(2, "a", "b"),
		}),
		`--set-json=registrar.replicas=3,registrar.persistence={"enabled":true,"size":"1Gi"},node.kind="StatefulSet"`,
		"--set-json=" + nodeClaims(claim("a", `"1Gi"`, ""), claim("b", `"1Gi"`, "")),
	}
	for _, v := range values {
		args = append(args, "--set-json="+v)
	}
	// The server knows too few kinds for what follows the rendering, so only errors of the templates count.
	_, stderr, _ := helm(t, args...)
	_, refusal, _ := strings.Cut(stderr, "tandem/templates/")
	return refusal
}

func nodeClaims(claims ...string) string {
	return "node.volumeClaimTemplates=[" + strings.Join(claims, ",") + "]"
}

func TestVolumes_changeIsRefusedWithItsSteps(t *testing.T) {
	t.Parallel()
	const (
		kubectl    = "kubectl -n default "
		registrars = kubectl + "delete statefulset tandem-registrar --cascade=orphan"
		nodes      = kubectl + "delete statefulset tandem-node --cascade=orphan"
		repeat     = "Repeat this upgrade"
	)
	enlarge := func(name string) string {
		return kubectl + "get pvc -o custom-columns=:metadata.name | grep -x '" + name + "-[0-9]*' | xargs " +
			kubectl + `patch pvc --patch '{"spec":{"resources":{"requests":{"storage":"2Gi"}}}}'`
	}
	replace := func(pod string) string {
		return kubectl + "delete pod " + pod + " --ignore-not-found\nuntil " + kubectl + "wait --for=condition=Ready pod/" + pod + "; do sleep 1; done"
	}
	a, b := claim("a", `"1Gi"`, ""), claim("b", `"1Gi"`, "")
	stored := withClaims(3, "state")
	with := func(after, fields string) string { return strings.Replace(stored, after, after+fields, 1) }
	for name, c := range map[string]struct {
		running, values, says string
		steps                 []string
	}{
		"equal sizes": {stored, `registrar.persistence.size="1024Mi",` + nodeClaims(claim("a", "1073741824", `,"selector":null`), claim("b", `"1Gi"`, `,"volumeMode":"Filesystem"`)), "", nil},
		"larger": {stored, `registrar.persistence.size="2Gi",` + nodeClaims(claim("a", `"2Gi"`, ""), b), "from 1Gi to 2Gi.", []string{
			enlarge("state-tandem-registrar"), enlarge("a-tandem-node"), registrars, nodes, repeat,
		}},
		"smaller":                    {stored, `registrar.persistence.size="1G"`, "from 1Gi to 1G (only for new volumes", []string{registrars, repeat}},
		"class":                      {stored, `registrar.persistence.storageClass="fast"`, "from unset to fast (only for new volumes", []string{registrars, repeat}},
		"empty class":                {stored, nodeClaims(a, claim("b", `"1Gi"`, `,"storageClassName":""`)), `from unset to ""`, []string{nodes, repeat}},
		"labeled by a post-renderer": {with(`"name": "state",`, `"labels": {"team": "a"}, "annotations": {"backup": "daily"},`), "registrar.replicas=3", "", nil},
		"class from a webhook":       {with(`"Filesystem"`, `, "storageClassName": "slow"`), "registrar.replicas=3", "", nil},
		"another class":              {with(`"Filesystem"`, `, "storageClassName": "slow"`), `registrar.persistence.storageClass="fast"`, "from slow to fast", []string{registrars, repeat}},
		"fewer access modes":         {with(`"ReadWriteOnce"`, `, "ReadOnlyMany"`), "registrar.replicas=3", "from ReadOnlyMany to unset", []string{registrars, repeat}},
		"patched access mode": {
			stored, `patches=[{"kind":"StatefulSet","metadata":{"name":"tandem-registrar"},"spec":{"volumeClaimTemplates":[` + strings.Replace(claim("state", `"1Gi"`, ""), "Once", "OncePod", 1) + `]}}]`,
			"to ReadWriteOncePod",
			[]string{registrars, repeat},
		},
		"order, with an autoscaler": {stored, "node.autoscaling.enabled=true," + nodeClaims(b, a), "order a, b", []string{nodes, repeat, kubectl + "scale statefulset tandem-node --replicas=2"}},
		"further claim":             {stored, nodeClaims(a, b, claim("c", `"1Gi"`, "")), "c is new", []string{nodes, repeat, replace("tandem-node-0"), replace("tandem-node-1")}},
		"turned off":                {stored, "registrar.persistence.enabled=false", "its volumes remain", []string{registrars, repeat}},
		"turned on": {withClaims(3), "registrar.replicas=5", "state is new", []string{
			registrars, repeat, replace("tandem-registrar-0"), replace("tandem-registrar-1"), replace("tandem-registrar-2"),
		}},
		"turned on for one":        {withClaims(1), "registrar.replicas=3", "First upgrade with registrar.replicas=3", nil},
		"turned off, leaving one":  {stored, "registrar.replicas=1,registrar.persistence.enabled=false", "would lose the queue", nil},
		"for one, with a database": {withClaims(1), `registrar.replicas=1,registrar.database.secret="db"`, "state is new", []string{registrars, repeat, replace("tandem-registrar-0")}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			refusal := upgradeVolumes(t, c.running, c.values)
			if !strings.Contains(refusal, c.says) || (refusal == "") != (c.says == "") {
				t.Errorf("got %q, want a refusal with %q", refusal, c.says)
			}
			var steps []string
			for line := range strings.SplitSeq(refusal, "\n") {
				if command, ok := strings.CutPrefix(line, "    "); ok {
					steps = append(steps, command)
				} else if strings.Contains(line, repeat) {
					steps = append(steps, repeat)
				}
			}
			if diff := cmp.Diff(strings.Join(c.steps, "\n"), strings.Join(steps, "\n")); diff != "" {
				t.Errorf("steps (-want +got):\n%s", diff)
			}
		})
	}
}
