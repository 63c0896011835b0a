# The names and types of the fields are those of k3s.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: helmcharts.helm.cattle.io
spec:
  group: helm.cattle.io
  scope: Namespaced
  names: {kind: HelmChart, plural: helmcharts, shortNames: [hc]}
  versions:
  - name: v1
    served: true
    storage: true
    subresources: {status: {}}
    additionalPrinterColumns:
    - {name: Repo, type: string, jsonPath: .spec.repo}
    - {name: Chart, type: string, jsonPath: .spec.chart}
    - {name: Version, type: string, jsonPath: .spec.version}
    - {name: TargetNamespace, type: string, jsonPath: .spec.targetNamespace}
    - {name: Failed, type: string, jsonPath: '.status.conditions[?(@.type=="Failed")].status'}
    - {name: Status, type: string, jsonPath: '.status.conditions[?(@.type=="Deployed")].reason'}
    - {name: Message, type: string, priority: 1, jsonPath: '.status.conditions[?(@.type=="Deployed")].message'}
    schema:
      openAPIV3Schema:
        type: object
        description: A Helm release of the same name, which the server installs, upgrades and removes.
        properties:
          spec:
            type: object
            properties:
              chart: {type: string, description: "The name of a chart in repo, the URL of an archive, or an oci:// reference. https://%{KUBERNETES_API}%/static/PATH is the file static/PATH in the data directory of a server."}
              repo: {type: string, description: "The URL of the chart repository."}
              version: {type: string, description: "A version of the chart, or a range of versions. The default is the latest release."}
              chartContent: {type: string, description: "The archive of the chart in base64. It is used instead of chart."}
              targetNamespace: {type: string, description: "The namespace of the release. The default is that of this object."}
              createNamespace: {type: boolean, description: "Create the namespace of the release if it is missing."}
              valuesContent: {type: string, description: "Values for the chart, as the text of a YAML file."}
              values: {x-kubernetes-preserve-unknown-fields: true, description: "Values for the chart. They override valuesContent."}
              valuesSecrets:
                type: array
                description: Secrets in this namespace that contain YAML files with values. They override values.
                items:
                  type: object
                  properties:
                    name: {type: string, description: "The name of the Secret."}
                    keys: {type: array, items: {type: string}, description: "The keys to read, in this order."}
                    ignoreUpdates: {type: boolean, description: "The Secret may be missing, and a change of it causes no upgrade."}
              failurePolicy: {type: string, enum: [abort, reinstall, retry], description: "What happens to a failed release: reinstall removes it and installs it again, retry upgrades it again, abort leaves it as it is. The default is reinstall after a failed first installation, and retry after a failed upgrade."}
              serverSide: {type: string, enum: ["true", "false", auto], description: "Whether to use server-side apply. With auto, the default, new releases use it and others keep their method."}
              forceConflicts: {type: boolean, description: "Server-side apply takes over fields that others have set. The default is true."}
              set: {type: object, additionalProperties: {x-kubernetes-int-or-string: true}, description: "Single values by their paths. They override all others."}
              takeOwnership: {type: boolean, description: "Adopt existing objects that do not belong to the release."}
              timeout: {type: string, description: "How long to wait for each hook, and for the deletion of objects. The default is 5m."}
              backOffLimit: {type: integer, format: int32, description: "How often to try again after a failure. The default is 1000."}
              driver: {type: string, enum: [secret, configmap], default: secret, description: "Where Helm stores the release. It must not be changed."}
              authSecret: {type: object, x-kubernetes-map-type: atomic, properties: {name: {type: string}}, description: "A Secret with username and password, or tls.crt and tls.key, for the repository."}
              authPassCredentials: {type: boolean, description: "Send these credentials to other hosts than that of the repository, too."}
              dockerRegistrySecret: {type: object, x-kubernetes-map-type: atomic, properties: {name: {type: string}}, description: "A Secret of the type kubernetes.io/dockerconfigjson for an OCI registry."}
              repoCA: {type: string, description: "Further CA certificates for downloads, in PEM."}
              repoCAConfigMap: {type: object, x-kubernetes-map-type: atomic, properties: {name: {type: string}}, description: "A ConfigMap with further CA certificates for downloads."}
              insecureSkipTLSVerify: {type: boolean, description: "Do not verify certificates for downloads."}
              plainHTTP: {type: boolean, description: "Use HTTP instead of HTTPS for an OCI registry."}
              helmVersion: {type: string, description: "Empty or v3."}
              bootstrap: {type: boolean, description: "The chart must be installed before pods can run. In Skiff, all charts can be."}
              jobImage: {type: string, description: "No effect, because Skiff runs Helm without a pod."}
              podSecurityContext: {type: object, x-kubernetes-preserve-unknown-fields: true, description: "No effect, because Skiff runs Helm without a pod."}
              securityContext: {type: object, x-kubernetes-preserve-unknown-fields: true, description: "No effect, because Skiff runs Helm without a pod."}
          status:
            type: object
            properties:
              jobName: {type: string, description: "Not set, because Skiff runs Helm without a Job."}
              release:
                type: object
                description: The revision of the release that was last deployed.
                properties:
                  namespace: {type: string}
                  driver: {type: string}
                  revision: {type: integer}
                  chart: {type: string}
                  version: {type: string}
                  deleteHooks: {type: string, description: "A hash of the hooks that may run when the release is uninstalled."}
              conditions:
                type: array
                description: Deployed is true if the release is as specified. Failed is true, and says why, if the last attempt has failed.
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys: [type]
                items:
                  type: object
                  required: [type, status]
                  properties:
                    type: {type: string}
                    status: {type: string}
                    reason: {type: string}
                    message: {type: string}
                    observedGeneration: {type: integer, format: int64}
                    lastTransitionTime: {type: string, format: date-time}
