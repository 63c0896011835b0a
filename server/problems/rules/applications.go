package rules

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"net/url"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"skiff/internal/kube/workload"
	"skiff/internal/protocol/health"
	"skiff/internal/protocol/volumedata"
)

// maxParts limits each list of an application.
const maxParts = 20

// directory has applications by NAMESPACE/NAME.
type directory map[string]*health.Application

// applications returns all that run, or have a workload.
func (c *Cluster) applications(problems []health.Problem) (list []health.Application) {
	all := directory{}
	for ref, o := range c.workloads {
		if top, id := c.top(ref, o); top == ref {
			all.add(id, ref, o)
		}
	}
	for _, p := range c.active {
		a := all.add(p.application, p.workload, p)
		if a.Pods++; p.condition(corev1.PodReady).Status == corev1.ConditionTrue {
			a.ReadyPods++
		}
	}
	c.addVolumes(all)
	c.eachURL(func(service health.Object, url string) {
		for _, p := range c.users[service][:min(len(c.users[service]), maxParts)] {
			all[p.application].URLs = addPart(all[p.application].URLs, url)
		}
	})
	for _, p := range problems {
		for _, id := range p.Applications {
			if a := all[id]; a != nil {
				a.Severity = cmp.Or(a.Severity, p.Severity)
			}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(all)) {
		slices.SortFunc(all[id].Workloads, func(a, b health.Object) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Kind, b.Kind)) })
		list = append(list, *all[id])
	}
	return list
}

func (d directory) add(id string, ref health.Object, o metav1.Object) *health.Application {
	if d[id] == nil {
		source, _ := workload.Source(o)
		d[id] = &health.Application{Namespace: ref.Namespace, Name: path.Base(id), Source: cmp.Or(source, ref.Kind)}
	}
	d[id].Workloads = addPart(d[id].Workloads, ref)
	return d[id]
}

func addPart[T comparable](list []T, part T) []T {
	if len(list) == maxParts || slices.Contains(list, part) {
		return list
	}
	return append(list, part)
}

func (c *Cluster) addVolumes(all directory) {
	for _, claim := range c.Claims {
		v := health.Volume{Claim: claim.Name, Capacity: claim.Spec.Resources.Requests.Storage().Value()}
		if pv := get(c.Volumes, "", claim.Spec.VolumeName); pv != nil && claim.Status.Phase == corev1.ClaimBound {
			latest := volumedata.StatusOf(pv).Backup.Latest
			v.Used, v.LastBackup = latest.Bytes, latest.Time
		}
		_, source := workload.Source(claim)
		if a := all[claim.Namespace+"/"+source]; a != nil {
			a.Volumes = addPart(a.Volumes, v)
		}
		for _, p := range c.users[workload.Ref(claim)] {
			all[p.application].Volumes = addPart(all[p.application].Volumes, v)
		}
	}
}

// eachURL calls found with the addresses at which a browser reaches Services, the best first.
func (c *Cluster) eachURL(found func(service health.Object, url string)) {
	add := func(service health.Object, secure bool, host, path string) {
		if i := strings.IndexAny(path, `([*$`); i >= 0 { // a regular expression
			path = path[:i]
		}
		u := url.URL{Scheme: "http", Host: host, Path: path}
		if secure {
			u.Scheme = "https"
		}
		if host != "" && host[0] != '*' && len(path) < 200 {
			found(service, u.String())
		}
	}
	for _, ing := range c.Ingresses {
		for _, b := range backendsOf(ing) {
			if at := ing.Status.LoadBalancer.Ingress; b.host == "" && len(at) > 0 {
				add(b.service, false, net.JoinHostPort(cmp.Or(at[0].IP, at[0].Hostname), "80"), b.path)
			}
			add(b.service, len(ing.Spec.TLS) > 0, b.host, b.path)
		}
	}
	for _, r := range c.Routes {
		for _, service := range r.backends() {
			if len(r.Spec.Hostnames) > 0 && service.Namespace == r.Metadata.Namespace { // others may not add links to an application
				add(service, false, r.Spec.Hostnames[0], "/")
			}
		}
	}
	for _, s := range c.Services {
		ref, p := workload.Ref(s), first(s.Spec.Ports, isWebPort)
		secure := p.Port%1000 == 443 || p.Name == "https"
		if at := s.Status.LoadBalancer.Ingress; len(at) > 0 && p.Port != 0 {
			add(ref, secure, net.JoinHostPort(cmp.Or(at[0].IP, at[0].Hostname), fmt.Sprint(p.Port)), "/")
		} else if pods := c.users[ref]; len(pods) > 0 && p.NodePort != 0 {
			add(ref, secure, net.JoinHostPort(pods[0].Status.HostIP, fmt.Sprint(p.NodePort)), "/")
		}
	}
}

// isWebPort guesses whether a browser can use a port.
func isWebPort(p corev1.ServicePort) bool {
	name := p.Name + ptr.Deref(p.AppProtocol, "")
	return strings.Contains(name, "http") || strings.Contains(name, "web") || p.Port == 80 || p.Port == 443 || p.Port == 3000 || p.Port/1000 == 8
}
