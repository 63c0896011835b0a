# Intended differences from upstream for each test: a regular expression for the complete first
# line of the report, and the reason. make oracle fails if one matches nothing.
objects:
- difference: 'TestObjects/customresourcedefinitions\S+ (update|patch|status|status table|apply|apply status) .*(\.status\.|\.rows|spec\.(scope|names\.kind)|caBundle).*'
  reason: controllers establish a stored definition at some time after a write, which also makes fields immutable
- difference: TestObjects/(apiservices|flowschemas)\S+ (update|patch|status|status table|apply|apply status) (.* \.status\.conditions\S*|code 200 instead of 500)
  reason: controllers set these conditions at some time after a write, and the comparison runs without Skiff's
- difference: TestObjects/(customresourcedefinitions|apiservices|flowschemas)\S+ (apply status (message|.*FieldManagerConflict \.status\..*)|.* field \.metadata\.managedFields\..* /status/.*)
  reason: these controllers also take the fields that they set, and upstream's have the name of the executable
- difference: TestObjects/(validatingadmissionpolicies|services)\S+ apply status (code 404 instead of \d+|missing cause.*)
  reason: upstream creates a missing object of these kinds through its status, which it allows for no other kind
- difference: 'TestObjects/apiservices\S+ .* FieldValueForbidden spec\.service'
  reason: a built-in API version cannot be handed to another server
- difference: TestObjects/flowschemas\S+ create field \.metadata\.managedFields
  reason: upstream records no manager at all if the status, which it ignores, has a condition without a type
- difference: TestObjects/\S+ apply( status)? field \.metadata\.managedFields\.\S+ Apply .*, without a time
  reason: if an apply only gives its entry a time, upstream writes the object when that reorders the entries; Skiff never does
- difference: TestObjects/jobs\S+ .* field \.metadata\.managedFields\.\S+ Update <nil> /metadata/labels/.*
  reason: the labels that a job gets from its template have no manager, because they are copied after its selector is generated
- difference: TestObjects/\w+reviews\S+ (create|table) field \.metadata\.managedFields.*
  reason: reviews are not stored, so nobody manages their fields
- difference: 'TestObjects/resourceclaim\S+ .* missing cause: \w+ (spec\.)+devices\.requests\[\]\.(exactly|firstAvailable\[\])\..*'
  reason: if a request is refused because it has both exactly and firstAvailable, upstream also reports mistakes in them
- difference: TestObjects/resource(slices|claim)\S+ .* field \.metadata\.(generation|managedFields\..*/(partitionTypeAttribute|skipNodeOperations).*)
  reason: upstream drops the fields of disabled features after it has counted them as a change
- difference: TestObjects/selfsubjectrulesreviews\S+ create field \.status\.\w+
  reason: the order of the rules is undefined, and Skiff has additional roles
- difference: \S+ (update|patch|status|status table|apply|apply status) (missing cause|accepted in spite of). FieldValueInvalid metadata\.generateName
  reason: generateName has no effect once there is a name; upstream validates it again for some kinds
- difference: \S+ (table|status table) field \.columnDefinitions\[\]\.(description|format)
  reason: Skiff uses the field documentation of the served version; for some kinds, upstream uses that of an older version, or none
- difference: TestObjects/ipaddresses\S+ table field \.columnDefinitions
  reason: upstream's rows contain an age, but there is no column for it
- difference: TestObjects/\S+ patch code 400 instead of 500
  reason: a patch that cannot be applied to the object is the client's mistake, not an internal error
- difference: TestObjects/pods\.v1 \S+ (code 403 instead of 500|message)
  reason: upstream looks up service accounts and classes with invalid names, and returns the resulting error; Skiff reports that they do not exist
- difference: 'TestObjects/services\.v1 .+ (missing cause|cause too much): .*'
  reason: addresses and ports are allocated before the other fields are validated, so a different error may be reported if there are several
- difference: 'TestObjects/services\.v1 \S+ refused for: ( |FieldValueInvalid spec\.ports\[\]\.nodePort)'
  reason: upstream's dry runs do not check whether node ports are in their range
- difference: TestObjects/services\.v1 .+ field \.(spec\.|metadata\.managedFields\..* /spec/)internalTrafficPolicy( in v1)?, of type ExternalName
  reason: the field has no effect for this type; upstream stores it by mistake and hides it from most responses, Skiff does not store it
- difference: TestObjects/(validating|mutating)webhookconfigurations\S+ .* webhooks\[\]\.clientConfig\.service\.name(space)?
  reason: upstream reports the name if the namespace is missing
- difference: TestObjects/replicationcontrollers\S+ (update|patch|apply) warnings
  reason: upstream warns about the template that is replaced, not about the new one
- difference: 'TestObjects/customresourcedefinitions\S+ (create|update|patch|table|apply) missing cause: FieldValueInvalid spec\.(versions\[\]\.)?(schema\.openAPIV3Schema|selectableFields\[\]\.jsonPath)'
  reason: if a definition is refused because its schema has no structure, its selectable fields are not checked, because upstream's check can panic
- difference: 'TestObjects/resourceclaim\S+ \S+ (cause too much|refused for): FieldValueInvalid \S+\.capacity\.requests\[\]'
  reason: a negative request is refused, because it would add to the capacity of a shared device
- difference: TestObjects/networkpolicies\S+ patch field \.metadata\.generation
  reason: upstream counts an empty map in place of a missing one as a change, although it stores the same spec
- difference: TestObjects/serviceaccounts\.v1 apply code 200 instead of 500, with a list element without its key
  reason: upstream stores a reference to a secret without a name, and then fails every apply to the account
- difference: TestObjects/prioritylevelconfigurations\S+ update field \.metadata\.managedFields.*, with a list element without its key
  reason: upstream does not update the managers if the status, which it ignores, has a condition without a type
- difference: 'TestObjects/flowschemas\S+ patch cause too much: .*, with a list element without its key'
  reason: upstream cannot merge such a condition with that of its controller, and the comparison runs without Skiff's
custom:
- difference: TestCustomResources list field \.metadata\.continue
  reason: an empty token is left out, as in the lists of built-in kinds
- difference: 'TestCustomResources apply scale not the error: failed to (create manager for existing fields|convert new object).*'
  reason: upstream fails to convert the scale of a custom resource when an apply changes it; Skiff does what it does for built-in kinds
- difference: 'TestCustomResources apply( status)? not the error: failed to create typed live object, with a stored value of the wrong type'
  reason: after a field's type has changed, upstream fails every apply to an object with the old type; Skiff fails those that it leaves to the library
- difference: TestCustomResources ((update|patch)( status)?|label|json patch) field \.metadata\.managedFields.*, with a stored value of the wrong type
  reason: for the same objects, upstream logs that this should not happen, and records no manager for the fields that an update changes
- difference: TestCustomResources (create|(update|patch)( status)?) field \.metadata\.managedFields.*, with a sent value of the wrong type
  reason: upstream also records no manager if the wrong type is in the status or spec that the write ignores
quotas:
- difference: TestQuotasAndLimitRanges usage field \.metadata\.managedFields\..* /status/used.*
  reason: a charge is part of the write that causes it, and not a request with a manager (docs/internals/adr/0030-quotas-and-admission-policies.md)
policies:
- difference: TestPolicies scale .*, with an apply configuration
  reason: upstream lacks the schema of a Scale, so that such a mutation always fails
scheduling: []
