package application

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apiserver/pkg/authorization/authorizer"

	"skiff/internal/protocol/compose"
	"skiff/server/api/adminapi"
)

// PastedPath answers the POST of a Pasted with a Preview. It changes nothing: the browser applies the objects, as its user.
const PastedPath = "/skiff/v1/compose"

const (
	// maxPasted is the size of a request in bytes. Its files have to fit into a Secret.
	maxPasted = 512 << 10
	// maxPastedTime is for how long a request may keep the others waiting.
	maxPastedTime = 20 * time.Second
	// maxPastedPorts limits the ports that are looked up.
	maxPastedPorts = 2000
)

// Pasted is an application without a folder.
type Pasted struct {
	// Namespace is also the name of the project.
	Namespace string `json:"namespace"`
	// Files are compose.yaml, .env, and those that they name.
	Files map[string]string `json:"files"`
}

// Preview is a converted application.
type Preview struct {
	Objects  []*unstructured.Unstructured `json:"objects"`
	Warnings []string                     `json:"warnings"`
}

// Paste serves PastedPath, to the users who may create Deployments and Services in the namespace.
type Paste struct {
	*Converter
	Authorizer authorizer.UnconditionalAuthorizer
	// OwnAddresses means that load balancers do not share the addresses of the nodes, so that all ports are free.
	OwnAddresses bool

	converting sync.Mutex
}

// Serve answers a request.
func (p *Paste) Serve(r *http.Request) (any, error) {
	rights, err := adminapi.RightsOf(r, http.MethodPost, p.Authorizer)
	if err != nil {
		return nil, err
	}
	var in Pasted
	if err := json.NewDecoder(http.MaxBytesReader(nil, r.Body, maxPasted)).Decode(&in); err != nil {
		return nil, apierrors.NewBadRequest(fmt.Sprintf("expected a JSON object of up to %d KiB: %v", maxPasted>>10, err))
	}
	if len(validation.IsDNS1123Label(in.Namespace)) > 0 {
		return nil, apierrors.NewBadRequest("the name must be that of a namespace: up to 63 lower-case letters, digits and hyphens")
	}
	if !rights.Creates("apps", "deployments", in.Namespace) || !rights.Creates("", "services", in.Namespace) {
		return nil, apierrors.NewForbidden(corev1.Resource("namespaces"), in.Namespace, errors.New("you may not create Deployments and Services there"))
	}
	if !p.converting.TryLock() {
		return nil, apierrors.NewTooManyRequests("another Compose file is being converted: try again", 1)
	}
	defer p.converting.Unlock()
	ctx, cancel := context.WithTimeoutCause(r.Context(), maxPastedTime, Refuse("the conversion takes more than %v: simplify the file", maxPastedTime))
	defer cancel()
	preview, err := p.preview(ctx, in, rights)
	if _, refused := errors.AsType[*compose.Refusal](err); refused {
		return nil, apierrors.NewBadRequest(err.Error())
	}
	return preview, err
}

func (p *Paste) preview(ctx context.Context, in Pasted, rights *adminapi.Rights) (*Preview, error) {
	ns, err := p.Client.CoreV1().Namespaces().Get(ctx, in.Namespace, metav1.GetOptions{})
	if err == nil && ns.Labels[compose.NamespaceLabel] != "" {
		err = Refuse("the namespace %s is for an application in the manifests folder: change that one there, or choose another name", in.Namespace)
	}
	if ignoreNotFound(err) != nil {
		return nil, err
	}
	request := compose.Request{Project: in.Namespace}
	if err == nil && (ns.Labels[compose.ProjectLabel] != in.Namespace || !rights.Creates("", "namespaces", "")) {
		request.Namespace = in.Namespace
	}
	files := map[string][]byte{}
	for name, text := range in.Files {
		files[name] = []byte(text)
	}
	result, err := p.Run(ctx, request, compose.InMemory(compose.NoDir, files))
	if err != nil {
		return nil, err
	}
	if len(result.Ports) > maxPastedPorts {
		return nil, Refuse("it publishes more than %d ports: publish fewer", maxPastedPorts)
	}
	preview := &Preview{Warnings: append([]string{}, result.Warnings...)}
	if preview.Objects, err = objectsOf(result); err != nil || p.OwnAddresses {
		return preview, err
	}
	// A port that it has stays its own, whatever has come since.
	services, err := p.Client.CoreV1().Services(in.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	added := slices.DeleteFunc(result.Ports, func(port compose.Port) bool { return isPublished(services.Items, port) })
	return preview, p.checkPorts(ctx, added, "", []string{in.Namespace}, func(namespace string) bool { return rights.Lists("", "pods", namespace) })
}

func isPublished(services []corev1.Service, p compose.Port) bool {
	return slices.ContainsFunc(services, func(s corev1.Service) bool {
		return s.Spec.Type == corev1.ServiceTypeLoadBalancer && slices.ContainsFunc(s.Spec.Ports, func(o corev1.ServicePort) bool { return collides(p, string(o.Protocol), o.Port, "") })
	})
}
