apiVersion: v1
kind: Service
metadata:
  name: on-nodes
  annotations: {skiff.io/load-balancer-pool: nodes}
spec:
  type: LoadBalancer
  ipFamilyPolicy: RequireDualStack
  selector: {app: web}
  ports:
    - {name: ssh, port: 22, targetPort: 8080}
    - {name: http, port: 80, targetPort: 8080}
    - {name: udp, port: 80, targetPort: 8080, protocol: UDP}
---
apiVersion: v1
kind: Service
metadata:
  name: pooled
  annotations: {skiff.io/load-balancer-sharing-key: web}
spec:
  type: LoadBalancer
  ipFamilyPolicy: RequireDualStack
  externalTrafficPolicy: Local
  selector: {app: web}
  ports:
    - {port: 80, targetPort: 8080}
---
apiVersion: v1
kind: Service
metadata:
  name: sharing
  annotations: {skiff.io/load-balancer-sharing-key: web}
spec:
  type: LoadBalancer
  ipFamilyPolicy: RequireDualStack
  externalTrafficPolicy: Local
  selector: {app: web}
  ports:
    - {port: 80, targetPort: 8080, protocol: UDP}
---
# Its address is in no network of the nodes.
apiVersion: v1
kind: Service
metadata:
  name: far
  annotations: {skiff.io/load-balancer-pool: far}
spec:
  type: LoadBalancer
  ports:
    - {port: 80}
---
# Its endpoint is a program on the agent's box.
apiVersion: v1
kind: Service
metadata:
  name: program
  annotations: {skiff.io/load-balancer-ips: 192.0.2.250}
spec:
  type: LoadBalancer
  externalTrafficPolicy: Local
  ports:
    - {port: 80}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata:
  name: program
  labels: {kubernetes.io/service-name: program}
addressType: IPv4
ports:
  - {name: "", port: 22}
endpoints:
  - {addresses: [192.0.2.3], nodeName: two}
