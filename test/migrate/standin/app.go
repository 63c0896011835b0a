package standin

import (
	"fmt"
	"strings"
	"text/template"
)

// App is an application in a namespace of the same name: a Deployment of AppImage with the claim
// "data", a Service, and an Ingress for NAME.example. It serves its volume, and records its runs in
// .run/log there; see the program in the directory pod.
type App struct {
	Name string
	// Node is the node that it must run on, if any.
	Node string
	// Port is the port of its load balancer. With 0, it only has a node port.
	Port int
	// HostPath asks for a volume of the kind that older versions of k3s made.
	HostPath bool
}

var appManifests = template.Must(template.New("").Parse(`---
apiVersion: v1
kind: Namespace
metadata: {name: {{.Name}} }
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data
  namespace: {{.Name}}
  {{if .HostPath}}annotations: {volumeType: hostPath}{{end}}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 1Gi}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: {{.Name}}, namespace: {{.Name}} }
spec:
  strategy: {type: Recreate}
  selector: {matchLabels: {app: {{.Name}} }}
  template:
    metadata: {labels: {app: {{.Name}} }}
    spec:
      {{if .Node}}nodeSelector: {kubernetes.io/hostname: {{.Node}} }{{end}}
      volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
      containers:
      - name: app
        image: ` + AppImage + `
        volumeMounts: [{name: data, mountPath: /data}]
        readinessProbe: {httpGet: {port: 8080}, periodSeconds: 2, timeoutSeconds: 5}
---
apiVersion: v1
kind: Service
metadata: {name: {{.Name}}, namespace: {{.Name}} }
spec:
  type: {{if .Port}}LoadBalancer{{else}}NodePort{{end}}
  selector: {app: {{.Name}} }
  ports: [{name: http, port: {{or .Port 80}}, targetPort: 8080}]
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: {{.Name}}, namespace: {{.Name}} }
spec:
  rules:
  - host: {{.Name}}.example
    http:
      paths: [{path: /, pathType: Prefix, backend: {service: {name: {{.Name}}, port: {name: http}}}}]
`))

// Deploy creates applications through a server, and waits until they are ready.
func (b *Box) Deploy(apps ...App) {
	b.t.Helper()
	var manifests strings.Builder
	for _, app := range apps {
		if err := appManifests.Execute(&manifests, app); err != nil {
			b.t.Fatal(err)
		}
	}
	b.Apply(manifests.String())
	for _, app := range apps {
		b.Eventually(fmt.Sprintf("%swait -n %s --for=condition=Available deployment/%[2]s", kubectl, app.Name))
	}
	b.Sh("sync -f /")
}
