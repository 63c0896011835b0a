# The cases of policies_test.go. The key "binding" has fields of the policy's binding.
deployment:
  metadata: {name: d, labels: {app: d}}
  spec:
    replicas: 1
    selector: {matchLabels: {app: d}}
    template:
      metadata: {labels: {app: d}}
      spec: {containers: [{name: c, image: i, resources: {limits: {cpu: 500m}}}]}
validating:
- validations: [{expression: " false "}]
- validations: [{expression: object.spec.replicas < 3, reason: Forbidden, message: too many}]
- validations: [{expression: object == null || object.spec.replicas < 3, reason: RequestEntityTooLarge, messageExpression: "'a\\nb'"}]
- {validations: [{expression: object.none == 1}, {expression: "false"}], binding: {validationActions: [Warn, Audit]}}
- {validations: [{expression: object.spec.replicas < 3}], failurePolicy: Ignore}
- validations:
  - expression: "false"
    messageExpression: "[request.operation, request.kind.kind, request.resource.resource, request.?subResource.orValue(''), request.name, request.userInfo.username, string(request.options.kind), namespaceObject.status.phase, string(oldObject == null), string(request.dryRun)].join(' ')"
  binding: {validationActions: [Warn]}
- variables: [{name: c, expression: "object.spec.template.spec.containers[0]"}, {name: cpu, expression: quantity(variables.c.resources.limits.cpu)}]
  validations: [{expression: "variables.cpu.isLessThan(quantity('1'))"}, {expression: "variables.c.imagePullPolicy == 'Always' && !has(variables.c.command)"}]
- {matchConditions: [{name: a, expression: oldObject.spec.replicas == 1}], validations: [{expression: "false"}]}
- {matchConditions: [{name: a, expression: oldObject.spec.replicas == 1}], validations: [{expression: "false"}], failurePolicy: Ignore}
- validations: [{expression: "authorizer.requestResource.check('create').allowed() && !authorizer.serviceAccount('a', 'b').path('/metrics').check('get').allowed()"}]
- {auditAnnotations: [{key: a, valueExpression: string(object.spec.replicas)}], binding: {validationActions: [Audit]}}
- paramKind: {apiVersion: v1, kind: ConfigMap}
  validations: [{expression: object.spec.replicas <= int(params.data.max), messageExpression: "params.kind + ' ' + params.metadata.name"}]
  binding: {paramRef: {name: params, parameterNotFoundAction: Deny}}
- paramKind: {apiVersion: v1, kind: ConfigMap}
  validations: [{expression: object.spec.replicas <= int(params.data.max)}]
  binding: {paramRef: {selector: {matchLabels: {a: b}}, parameterNotFoundAction: Deny}}
- {paramKind: {apiVersion: v1, kind: ConfigMap}, validations: [{expression: "true"}], binding: {validationActions: [Warn], paramRef: {name: none, parameterNotFoundAction: Deny}}}
- {paramKind: {apiVersion: v1, kind: ConfigMap}, validations: [{expression: params != null}]}
- {paramKind: {apiVersion: v1, kind: Namespace}, validations: [{expression: "true"}], binding: {paramRef: {name: a, namespace: b, parameterNotFoundAction: Allow}}}
- {paramKind: {apiVersion: example.com/v1, kind: Widget}, validations: [{expression: "true"}]}
mutating:
- mutations: [{patchType: JSONPatch, jsonPatch: {expression: "[JSONPatch{op: 'remove', path: '/none'}]"}}]
- mutations: [{patchType: JSONPatch, jsonPatch: {expression: "[JSONPatch{op: 'replace', path: '/spec/replicas', value: object.spec.replicas * 2}]"}}]
- mutations: [{patchType: JSONPatch, jsonPatch: {expression: "[JSONPatch{op: 'replace', path: '/spec/replicas', value: object.spec.replicas * 2}]"}}]
  reinvocationPolicy: IfNeeded
- mutations: [{patchType: JSONPatch, jsonPatch: {expression: "[JSONPatch{op: 'add', path: '/spec/none', value: 1}]"}}]
  failurePolicy: Ignore
- mutations: [{patchType: JSONPatch, jsonPatch: {expression: "[JSONPatch{op: 'test', path: '/spec/replicas', value: 3}, JSONPatch{op: 'add', path: '/spec/paused', value: true}]"}}]
- mutations:
  - {patchType: ApplyConfiguration, applyConfiguration: {expression: "Object{spec: Object.spec{template: Object.spec.template{spec: Object.spec.template.spec{containers: [Object.spec.template.spec.containers{name: 'd', image: 'j:1'}]}}}}"}}
  - {patchType: ApplyConfiguration, applyConfiguration: {expression: "Object{metadata: Object.metadata{labels: {'policy': object.spec.template.spec.containers[1].imagePullPolicy}}}"}}
  matchConditions: [{name: a, expression: "object.kind == 'Deployment'"}]
- mutations: [{patchType: ApplyConfiguration, applyConfiguration: {expression: "Object{spec: Object.spec{selector: Object.spec.selector{matchLabels: {'a': 'b'}}}}"}}]
- mutations: [{patchType: ApplyConfiguration, applyConfiguration: {expression: "Object{spec: Object.spec{replicas: variables.max}}"}}]
  variables: [{name: max, expression: int(params.data.max)}]
  paramKind: {apiVersion: v1, kind: ConfigMap}
  binding: {paramRef: {name: params, parameterNotFoundAction: Deny}}
- mutations: [{patchType: ApplyConfiguration, applyConfiguration: {expression: "Object{}"}}]
  paramKind: {apiVersion: v1, kind: ConfigMap}
  binding: {paramRef: {name: none, parameterNotFoundAction: Deny}}
- mutations: [{patchType: ApplyConfiguration, applyConfiguration: {expression: "Object{}"}}]
  matchConditions: [{name: a, expression: oldObject.spec.replicas == 1}]
# Variations replace fields of any policy or binding.
variations:
- failurePolicy: Ignore
- matchConditions: [{name: a, expression: "request.operation != 'CREATE'"}]
- matchConditions: [{name: a, expression: "object.none == 1"}, {name: b, expression: "request.operation == 'UPDATE'"}]
- binding: {matchResources: {objectSelector: {matchLabels: {app: d}}}}
- binding: {matchResources: {objectSelector: {matchLabels: {stage: two}}}}
- binding: {matchResources: {namespaceSelector: {matchLabels: {a: b}}}}
- binding: {matchResources: {resourceRules: [{apiGroups: ["*"], apiVersions: ["*"], operations: [UPDATE], resources: ["*/scale"]}]}}
- binding: {matchResources: {resourceRules: [{apiGroups: [apps], apiVersions: [v1], operations: [UPDATE], resources: ["*"], scope: Namespaced}]}}
- binding: {matchResources: {resourceRules: [{apiGroups: [apps], apiVersions: [v1beta1], operations: [CREATE], resources: [deployments]}]}}
- binding: {matchResources: {excludeResourceRules: [{apiGroups: [apps], apiVersions: [v1], operations: [CREATE], resources: [deployments], resourceNames: [d]}]}}
- binding: {paramRef: {selector: {}, parameterNotFoundAction: Allow}}
- binding: {paramRef: {name: none, parameterNotFoundAction: Allow}}
