apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: upgrades.upgrade.skiff.io
spec:
  group: upgrade.skiff.io
  names: {kind: Upgrade, listKind: UpgradeList, plural: upgrades, singular: upgrade}
  scope: Cluster
  versions:
    - name: v1
      served: true
      storage: true
      subresources: {status: {}}
      additionalPrinterColumns:
        - {name: Version, type: string, jsonPath: .spec.version}
        - {name: Phase, type: string, jsonPath: .status.phase}
        - {name: Upgraded, type: integer, jsonPath: .status.upgraded}
        - {name: Total, type: integer, jsonPath: .status.total}
        - {name: Message, type: string, jsonPath: .status.message}
      schema:
        openAPIV3Schema:
          description: The version of Skiff that the servers and agents should run. A cluster has one Upgrade, named skiff.
          type: object
          required: [spec]
          properties:
            apiVersion: {type: string}
            kind: {type: string}
            metadata:
              type: object
              properties:
                name: {type: string, enum: [skiff]}
            spec:
              description: After any change, nodes that have failed are tried again.
              type: object
              required: [version]
              properties:
                version: {type: string, maxLength: 64, pattern: '^v\d+\.\d+\.\d+([-+][0-9A-Za-z.+-]+)?$', description: 'The tag of a release, such as v0.3.0.'}
                mirror: {type: string, maxLength: 2048, pattern: '^https?://', description: The URL of a directory with the archives of that release.}
                window:
                  description: When the upgrade of a node may begin. The default is any time.
                  type: object
                  required: [start, end]
                  properties:
                    days: {type: array, maxItems: 7, items: {type: string, enum: [Mon, Tue, Wed, Thu, Fri, Sat, Sun]}, description: The days on which it opens. The default is every day.}
                    start: {type: string, pattern: '^([01]?\d|2[0-3]):[0-5]\d$', description: 'The time of day at which it opens, such as 02:00.'}
                    end: {type: string, pattern: '^([01]?\d|2[0-3]):[0-5]\d$', description: 'The time at which it closes, on the next day unless it is after the start.'}
                    timeZone: {type: string, maxLength: 64, description: A name like Europe/Berlin. The default is UTC.}
                agentSelector: {type: string, maxLength: 2048, description: 'A label selector for the agents to upgrade, such as site=north. The default is all.'}
                timeoutSeconds: {type: integer, minimum: 1, maximum: 86400, default: 300, description: The time for the new version to become Ready on a node.}
                minReadySeconds: {type: integer, minimum: 0, maximum: 86400, default: 2, description: How long it must stay Ready before it replaces the old one.}
                attempt: {type: integer, description: Change this number to try again.}
            status:
              type: object
              properties:
                observedGeneration: {type: integer}
                version: {type: string}
                phase: {type: string, description: 'Upgrading, Scheduled, Blocked, Failed or Complete.'}
                message: {type: string}
                upgraded: {type: integer}
                total: {type: integer}
                current: {type: string, description: The node that is being upgraded.}
                currentSince: {type: string, format: date-time}
                backup: {type: string, description: The backup from before the first server was stopped.}
                backupServer: {type: string}
                cluster: {type: string}
                nodes:
                  description: Up to 20 nodes that are not upgraded, those with problems first.
                  type: array
                  items:
                    type: object
                    properties: {name: {type: string}, version: {type: string}, phase: {type: string}, message: {type: string}}
                conditions:
                  type: array
                  items:
                    type: object
                    properties:
                      type: {type: string}
                      status: {type: string}
                      reason: {type: string}
                      message: {type: string}
                      observedGeneration: {type: integer}
                      lastTransitionTime: {type: string, format: date-time}
