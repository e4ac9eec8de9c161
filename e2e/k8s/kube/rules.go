package main

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	netv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/intstr"
)

// A state holds the Kubernetes objects from which the rules are computed.
type state struct {
	node       string
	pods       []*corev1.Pod // Those with an address of their own.
	namespaces map[string]labels.Set
	policies   []*netv1.NetworkPolicy
}

func sortBy[T any](all []T, key func(T) string) {
	slices.SortFunc(all, func(a, b T) int { return strings.Compare(key(a), key(b)) })
}

// rules returns the nftables table. It has a chain for each pod and direction that a policy covers, which drops the
// packets that no policy allows.
func (s *state) rules() string {
	sortBy(s.policies, func(p *netv1.NetworkPolicy) string { return p.Namespace + "/" + p.Name })
	var jumps, chains strings.Builder
	for _, pod := range s.pods {
		if pod.Spec.NodeName != s.node {
			continue
		}
		for _, in := range []bool{true, false} {
			allowed, isolated := s.allowed(pod, in)
			if !isolated {
				continue
			}
			name := map[bool]string{true: "in_", false: "out_"}[in] + strings.ReplaceAll(pod.Status.PodIP, ".", "_")
			fmt.Fprintf(&jumps, "    ip %s %s jump %s\n", side(!in), pod.Status.PodIP, name)
			fmt.Fprintf(&chains, "  chain %s { # %s/%s\n%s    counter drop\n  }\n", name, pod.Namespace, pod.Name, allowed)
		}
	}
	return "add table inet policies\ndelete table inet policies\ntable inet policies {\n" + chains.String() +
		"  chain check {\n    ct state established,related accept\n" + jumps.String() + "  }\n" +
		"  chain forward { type filter hook forward priority -5; jump check; }\n" +
		"  chain input { type filter hook input priority -5; jump check; }\n}\n"
}

// side returns the nftables field for the address of a packet's sender or receiver.
func side(sender bool) string {
	if sender {
		return "saddr"
	}
	return "daddr"
}

// allowed returns the rules for the allowed ingress of pod, if in is set, or else for its egress. isolated reports
// whether any policy covers that direction.
func (s *state) allowed(pod *corev1.Pod, in bool) (rules string, isolated bool) {
	var b strings.Builder
	allow := func(namespace string, peers []netv1.NetworkPolicyPeer, ports []netv1.NetworkPolicyPort) {
		for _, m := range s.match(namespace, peers, in) {
			receivers := m.pods
			if in {
				receivers = []*corev1.Pod{pod}
			}
			for _, port := range portsOf(ports, receivers) {
				fmt.Fprintf(&b, "    %s %s return\n", m.addresses, port)
			}
		}
	}
	for _, p := range s.policies {
		if p.Namespace != pod.Namespace || !selects(&p.Spec.PodSelector, pod.Labels) || !covers(p, in) {
			continue
		}
		isolated = true
		if in {
			for _, r := range p.Spec.Ingress {
				allow(p.Namespace, r.From, r.Ports)
			}
		} else {
			for _, r := range p.Spec.Egress {
				allow(p.Namespace, r.To, r.Ports)
			}
		}
	}
	return b.String(), isolated
}

// A match is the set of addresses and pods that one peer of a policy selects.
type match struct {
	addresses string // an nftables expression; empty matches all
	pods      []*corev1.Pod
}

func (s *state) match(namespace string, peers []netv1.NetworkPolicyPeer, in bool) []match {
	if len(peers) == 0 {
		return []match{{pods: s.pods}}
	}
	var all []match
	for _, peer := range peers {
		if block := peer.IPBlock; block != nil {
			m := match{addresses: fmt.Sprintf("ip %s %s", side(in), block.CIDR), pods: s.pods}
			if len(block.Except) > 0 {
				m.addresses += fmt.Sprintf(" ip %s != { %s }", side(in), strings.Join(block.Except, ", "))
			}
			all = append(all, m)
			continue
		}
		var m match
		var addresses []string
		for _, pod := range s.pods {
			isInNamespace := pod.Namespace == namespace
			if peer.NamespaceSelector != nil {
				isInNamespace = selects(peer.NamespaceSelector, s.namespaces[pod.Namespace])
			}
			if !isInNamespace || peer.PodSelector != nil && !selects(peer.PodSelector, pod.Labels) {
				continue
			}
			m.pods, addresses = append(m.pods, pod), append(addresses, pod.Status.PodIP)
		}
		if len(addresses) > 0 {
			m.addresses = fmt.Sprintf("ip %s { %s }", side(in), strings.Join(addresses, ", "))
			all = append(all, m)
		}
	}
	return all
}

// portsOf returns an nftables expression for each port. It looks up named ports in the containers of receivers.
func portsOf(ports []netv1.NetworkPolicyPort, receivers []*corev1.Pod) []string {
	if len(ports) == 0 {
		return []string{""}
	}
	var all []string
	for _, p := range ports {
		protocol := "tcp"
		if p.Protocol != nil {
			protocol = strings.ToLower(string(*p.Protocol))
		}
		switch {
		case p.Port == nil:
			all = append(all, "meta l4proto "+protocol)
		case p.Port.Type == intstr.Int && p.EndPort != nil:
			all = append(all, fmt.Sprintf("%s dport %d-%d", protocol, p.Port.IntVal, *p.EndPort))
		case p.Port.Type == intstr.Int:
			all = append(all, fmt.Sprintf("%s dport %d", protocol, p.Port.IntVal))
		default:
			all = append(all, named(p.Port.StrVal, protocol, receivers)...)
		}
	}
	return all
}

func named(name, protocol string, receivers []*corev1.Pod) []string {
	var all []string
	for _, pod := range receivers {
		for _, c := range pod.Spec.Containers {
			for _, p := range c.Ports {
				port := fmt.Sprintf("%s dport %d", protocol, p.ContainerPort)
				if p.Name == name && strings.EqualFold(string(p.Protocol), protocol) && !slices.Contains(all, port) {
					all = append(all, port)
				}
			}
		}
	}
	return all
}
