{{- if .Values.endless }}{{ range 1000000000000 }}{{ end }}{{ end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: settings
  labels:
    label: {{ .Values.label | default "none" }}
immutable: {{ .Values.immutable | default false }}
{{- if .Values.typo }}
dta: {}
{{- end }}
data:
  text: {{ required "text is required" .Values.text }}
---
apiVersion: helm.example.com/v1
kind: Toy
metadata:
  name: toy
note: {{ .Files.Get "files/note.txt" | trim }}
cluster: {{ (lookup "v1" "Namespace" "" "kube-system").metadata | default dict | dig "uid" "none" }}
{{- with .Values.hookImage }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: hook
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
spec:
  template:
    spec:
      restartPolicy: Never
      containers:
      - {name: hook, image: {{ quote . }}, command: ["true"]}
{{- end }}
