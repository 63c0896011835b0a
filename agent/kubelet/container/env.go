package container

import (
	"context"
	"errors"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/validation"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"
	"k8s.io/utils/ptr"

	"skiff/agent/kubelet/fieldpath"
	"skiff/internal/texts"
)

// environment holds a container's variables in the order in which they were first set.
type environment struct {
	order  []string
	values map[string]string
	// read is the total size of all variables that were read, including skipped and replaced ones,
	// since a pod may refer to the same source thousands of times.
	read int
	// files is the total size of the environment files that were read.
	files int
}

// set sets a variable. It returns an error if the total size exceeds Linux's limit.
func (e *environment) set(name, value string) error {
	if err := e.count(name, value); err != nil {
		return err
	}
	e.put(name, value)
	return nil
}

func (e *environment) count(name, value string) error {
	if e.read += len(name) + len(value) + 2 + pointerSize; e.read > maxArgsLen {
		return fmt.Errorf("environment variables exceed Linux's limit of %d KiB", maxArgsLen>>10)
	}
	return nil
}

func (e *environment) put(name, value string) {
	if _, ok := e.values[name]; !ok {
		e.order = append(e.order, name)
	}
	e.values[name] = value
}

func (e *environment) lookup(name string) (string, bool) {
	v, ok := e.values[name]
	return v, ok
}

// env returns a container's variables. Those of envFrom come first, then those of env, which may
// refer to all earlier ones. Variables for services and devices are added last and never replace others.
func (n *Node) env(ctx context.Context, r Request) (*environment, error) {
	pod, c := r.Pod, r.Container
	services, err := n.serviceEnv(pod)
	if err != nil {
		return nil, err
	}
	e := &environment{values: map[string]string{}}
	for i := range c.EnvFrom {
		if err := n.envFrom(ctx, pod, &c.EnvFrom[i], e); err != nil {
			return nil, err
		}
	}
	lookup := func(name string) (string, bool) {
		if v, ok := e.lookup(name); ok {
			return v, true
		}
		return services.lookup(name)
	}
	for i := range c.Env {
		v := &c.Env[i]
		value := v.Value
		if value != "" {
			if value, err = Expand(value, maxArgLen, lookup); err != nil {
				return nil, errVariable(v.Name)
			}
		} else if v.ValueFrom != nil {
			var set bool
			if value, set, err = n.envValue(ctx, r, e, v.ValueFrom); err != nil {
				return nil, err
			} else if !set {
				continue
			}
		}
		if err := e.set(v.Name, value); err != nil {
			return nil, err
		}
	}
	for _, name := range services.order {
		if _, taken := e.values[name]; !taken {
			if err := e.set(name, services.values[name]); err != nil {
				return nil, err
			}
		}
	}
	for _, name := range sortedKeys(r.Devices.GetEnvs()) {
		if _, taken := e.values[name]; !taken {
			if err := e.set(name, r.Devices.Envs[name]); err != nil {
				return nil, err
			}
		}
	}
	return e, e.check()
}

// check returns an error if a variable is longer than Linux allows.
func (e *environment) check() error {
	for name, value := range e.values {
		if len(name)+len(value)+2 > maxArgLen {
			return errVariable(name)
		}
	}
	return nil
}

func errVariable(name string) error {
	return fmt.Errorf("environment variable %s exceeds Linux's limit of %d KiB", name, maxArgLen>>10)
}

func (e *environment) cri() []*runtimeapi.KeyValue {
	out := make([]*runtimeapi.KeyValue, 0, len(e.order))
	for _, name := range e.order {
		out = append(out, &runtimeapi.KeyValue{Key: name, Value: []byte(e.values[name])})
	}
	return out
}

func (n *Node) envFrom(ctx context.Context, pod *corev1.Pod, from *corev1.EnvFromSource, e *environment) error {
	add := func(key, value string) error {
		name := from.Prefix + key
		if len(validation.IsRelaxedEnvVarName(name)) > 0 {
			return e.count(name, value)
		}
		return e.set(name, value)
	}
	switch {
	case from.ConfigMapRef != nil:
		cm, err := n.Objects.ConfigMap(ctx, pod.Namespace, from.ConfigMapRef.Name)
		if err != nil {
			return ignoreMissing(err, from.ConfigMapRef.Optional)
		}
		for _, key := range sortedKeys(cm.Data) {
			if err := add(key, cm.Data[key]); err != nil {
				return err
			}
		}
	case from.SecretRef != nil:
		secret, err := n.Objects.Secret(ctx, pod.Namespace, from.SecretRef.Name)
		if err != nil {
			return ignoreMissing(err, from.SecretRef.Optional)
		}
		for _, key := range sortedKeys(secret.Data) {
			if err := add(key, string(secret.Data[key])); err != nil {
				return err
			}
		}
	}
	return nil
}

// ignoreMissing returns nil instead of a not-found error if the object is optional.
func ignoreMissing(err error, optional *bool) error {
	if ptr.Deref(optional, false) && apierrors.IsNotFound(err) {
		return nil
	}
	return err
}

// envValue resolves a reference. set is false if the reference is optional and its target does not
// exist.
func (n *Node) envValue(ctx context.Context, r Request, e *environment, from *corev1.EnvVarSource) (value string, set bool, err error) {
	switch {
	case from.FieldRef != nil:
		value, err = n.field(r.Pod, from.FieldRef.FieldPath, r.PodIPs)
		return value, true, err
	case from.ResourceFieldRef != nil:
		target := r.Container
		if name := from.ResourceFieldRef.ContainerName; name != "" && name != target.Name {
			if target = fieldpath.Container(r.Pod, name); target == nil {
				return "", false, fmt.Errorf("container %s not found", name)
			}
		}
		value, err = fieldpath.Resource(from.ResourceFieldRef, r.Pod, target, n.Allocatable())
		return value, true, err
	case from.ConfigMapKeyRef != nil:
		return n.configMapValue(ctx, r.Pod.Namespace, from.ConfigMapKeyRef)
	case from.SecretKeyRef != nil:
		return n.secretValue(ctx, r.Pod.Namespace, from.SecretKeyRef)
	case from.FileKeyRef != nil:
		return n.fileValue(r, e, from.FileKeyRef)
	}
	return "", false, errors.New("environment variable has an unknown source")
}

func (n *Node) configMapValue(ctx context.Context, namespace string, ref *corev1.ConfigMapKeySelector) (value string, set bool, err error) {
	cm, err := n.Objects.ConfigMap(ctx, namespace, ref.Name)
	if err != nil {
		return "", false, ignoreMissing(err, ref.Optional)
	}
	value, ok := cm.Data[ref.Key]
	if !ok && !ptr.Deref(ref.Optional, false) {
		return "", false, fmt.Errorf("couldn't find key %v in ConfigMap %v/%v", ref.Key, namespace, ref.Name)
	}
	return value, ok, nil
}

func (n *Node) secretValue(ctx context.Context, namespace string, ref *corev1.SecretKeySelector) (value string, set bool, err error) {
	secret, err := n.Objects.Secret(ctx, namespace, ref.Name)
	if err != nil {
		return "", false, ignoreMissing(err, ref.Optional)
	}
	data, ok := secret.Data[ref.Key]
	if !ok && !ptr.Deref(ref.Optional, false) {
		return "", false, fmt.Errorf("couldn't find key %v in Secret %v/%v", ref.Key, namespace, ref.Name)
	}
	return string(data), ok, nil
}

// field returns the value of a pod field that a variable refers to.
func (n *Node) field(pod *corev1.Pod, path string, podIPs []string) (string, error) {
	switch path {
	case "spec.nodeName":
		return n.Name, nil
	case "spec.serviceAccountName":
		return pod.Spec.ServiceAccountName, nil
	case "status.hostIP", "spec.host":
		return n.IPs()[0].String(), nil
	case "status.hostIPs":
		return texts.Join(n.IPs()), nil
	case "status.podIP":
		if len(podIPs) == 0 {
			return "", nil
		}
		return podIPs[0], nil
	case "status.podIPs":
		return strings.Join(podIPs, ","), nil
	}
	return fieldpath.Metadata(pod, path)
}
