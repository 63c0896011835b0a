# The names and types of the fields are those of k3s.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: helmchartconfigs.helm.cattle.io
spec:
  group: helm.cattle.io
  scope: Namespaced
  names: {kind: HelmChartConfig, plural: helmchartconfigs, shortNames: [hcc]}
  versions:
  - name: v1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        description: Settings that override those of the HelmChart of the same name.
        properties:
          spec:
            type: object
            properties:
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
