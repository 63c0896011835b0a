# A headless service: it has no address of its own. Its DNS name resolves to the addresses of
# the pods, and each pod has a name below it, such as kv-0.kv.
apiVersion: v1
kind: Service
metadata:
  name: kv
  namespace: example
spec:
  clusterIP: None
  selector:
    app: kv
  ports:
    - name: http
      port: 8080
---
# The key-value store: one pod with a stable name, kv-0, whose data persists in a directory on
# the node.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kv
  namespace: example
spec:
  serviceName: kv
  replicas: 1
  selector:
    matchLabels:
      app: kv
  template:
    metadata:
      labels:
        app: kv
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 10
      initContainers:
        # The directory on the node belongs to root, but the store does not run as root.
        - name: own-data
          image: skiff.example/client:v1
          imagePullPolicy: IfNotPresent
          args: [own, /data, "65532"]
          securityContext:
            runAsUser: 0
          volumeMounts:
            - name: data
              mountPath: /data
              subPathExpr: $(POD_NAME)
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
      containers:
        - name: kv
          image: skiff.example/kv:v1
          imagePullPolicy: IfNotPresent
          ports:
            - name: http
              containerPort: 8080
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: KV_FILE
              value: /data/kv.json
            - name: KV_PASSWORD_FILE
              value: /etc/kv/password
          readinessProbe:
            httpGet:
              path: /readyz
              port: http
            periodSeconds: 2
          livenessProbe:
            httpGet:
              path: /healthz
              port: http
            periodSeconds: 10
          resources:
            requests:
              cpu: 10m
              memory: 16Mi
            limits:
              memory: 64Mi
          securityContext:
            runAsNonRoot: true
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /data
              subPathExpr: $(POD_NAME)
            - name: password
              mountPath: /etc/kv
              readOnly: true
      volumes:
        - name: data
          hostPath:
            # Skiff never deletes the files of a hostPath volume, not even in its data directory.
            path: /var/lib/skiff/example
            type: DirectoryOrCreate
        - name: password
          secret:
            secretName: kv
