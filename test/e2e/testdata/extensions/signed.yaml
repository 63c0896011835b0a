apiVersion: v1
kind: Pod
metadata: {name: signed}
spec:
  nodeName: two
  terminationGracePeriodSeconds: 1
  securityContext: {runAsUser: 1000}
  containers:
    - name: box
      image: skiff.test/box:v1
      command: [probe, serve]
      volumeMounts: [{name: identity, mountPath: /identity}]
  volumes:
    - name: identity
      projected:
        sources:
          - podCertificate: {signerName: example.com/pods, keyType: ECDSAP256, credentialBundlePath: bundle.pem}
          - clusterTrustBundle: {signerName: example.com/pods, labelSelector: {}, path: roots.pem}
