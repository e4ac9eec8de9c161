package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	netv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/clientcmd"
)

// enforce enforces the network policies for the pods of one machine. Whenever a pod, a namespace or a policy changes,
// it rewrites the whole nftables table. It supports only IPv4. The kubelet's probes are not forwarded, so they are
// not filtered.
func enforce(args []string) error {
	flags := flag.NewFlagSet("policy", flag.ExitOnError)
	kubeconfig := flags.String("kubeconfig", "", "how to reach the API server")
	node := flags.String("node", "", "machine whose pods to guard")
	_ = flags.Parse(args) // Parse exits on an error.
	config, err := clientcmd.BuildConfigFromFlags("", *kubeconfig)
	if err != nil {
		return err
	}
	client, err := kubernetes.NewForConfig(config)
	if err != nil {
		return err
	}
	factory := informers.NewSharedInformerFactory(client, 0)
	pods := factory.Core().V1().Pods()
	namespaces := factory.Core().V1().Namespaces()
	policies := factory.Networking().V1().NetworkPolicies()
	changed := make(chan struct{}, 1) // One pending notification covers all changes.
	notify := func() {
		select {
		case changed <- struct{}{}:
		default:
		}
	}
	for _, informer := range []cache.SharedIndexInformer{pods.Informer(), namespaces.Informer(), policies.Informer()} {
		if _, err := informer.AddEventHandler(cache.ResourceEventHandlerFuncs{
			AddFunc: func(any) { notify() }, UpdateFunc: func(any, any) { notify() }, DeleteFunc: func(any) { notify() },
		}); err != nil {
			return err
		}
	}
	ctx := context.Background()
	factory.Start(ctx.Done())
	factory.WaitForCacheSync(ctx.Done())
	for last := ""; ; <-changed {
		time.Sleep(20 * time.Millisecond) // Changes come in bursts.
		s := state{node: *node, namespaces: map[string]labels.Set{}}
		all, err := pods.Lister().List(labels.Everything())
		if err != nil {
			return err
		}
		s.add(all)
		spaces, err := namespaces.Lister().List(labels.Everything())
		if err != nil {
			return err
		}
		for _, n := range spaces {
			s.namespaces[n.Name] = n.Labels
		}
		if s.policies, err = policies.Lister().List(labels.Everything()); err != nil {
			return err
		}
		rules := s.rules()
		if rules == last {
			continue
		}
		cmd := exec.Command("nft", "-f", "-")
		cmd.Stdin = strings.NewReader(rules)
		cmd.Stdout = os.Stdout
		cmd.Stderr = os.Stderr
		if err := cmd.Run(); err != nil {
			return fmt.Errorf("%s\nnft: %w", rules, err)
		}
		last = rules
	}
}

// selects reports whether selector matches the labels in set.
func selects(selector *metav1.LabelSelector, set labels.Set) bool {
	s, err := metav1.LabelSelectorAsSelector(selector)
	return err == nil && s.Matches(set)
}

// covers reports whether p applies to ingress, if in is set, or else to egress.
func covers(p *netv1.NetworkPolicy, in bool) bool {
	if len(p.Spec.PolicyTypes) == 0 {
		return in || len(p.Spec.Egress) > 0
	}
	if in {
		return slices.Contains(p.Spec.PolicyTypes, netv1.PolicyTypeIngress)
	}
	return slices.Contains(p.Spec.PolicyTypes, netv1.PolicyTypeEgress)
}

// add adds the pods that have their own IP address, sorted by address.
func (s *state) add(pods []*corev1.Pod) {
	for _, p := range pods {
		hasEnded := p.Status.Phase == corev1.PodSucceeded || p.Status.Phase == corev1.PodFailed
		if p.Status.PodIP != "" && !p.Spec.HostNetwork && !hasEnded {
			s.pods = append(s.pods, p)
		}
	}
	sortBy(s.pods, func(p *corev1.Pod) string { return p.Status.PodIP })
}
