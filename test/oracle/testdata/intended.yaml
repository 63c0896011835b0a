# Intended differences from upstream for each test: a regular expression for the complete first
# line of the report, and the reason. make oracle fails if one matches nothing.
objects:
- difference: 'TestObjects/customresourcedefinitions\S+ (update|patch|status|status table) .*(\.status\.|\.rows|spec\.(scope|names\.kind)|caBundle).*'
  reason: upstream's API server establishes a stored definition, which also makes fields immutable; Skiff's controllers do not run here
- difference: TestObjects/(apiservices|flowschemas)\S+ (update|patch|status|status table) (.* \.status\.conditions\S*|code 200 instead of 500)
  reason: controllers set these conditions at some time after a write, and the comparison runs without Skiff's
- difference: TestObjects/selfsubjectrulesreviews\S+ create field \.status\.\w+
  reason: the order of the rules is undefined, and Skiff has additional roles
- difference: \S+ (update|patch|status|status table) (missing cause|accepted in spite of). FieldValueInvalid metadata\.generateName
  reason: generateName has no effect once there is a name; upstream validates it again for some kinds
- difference: \S+ (table|status table) field \.columnDefinitions\[\]\.(description|format)
  reason: Skiff uses the field documentation of the served version; for some kinds, upstream uses that of an older version, or none
- difference: TestObjects/ipaddresses\S+ table field \.columnDefinitions
  reason: upstream's rows contain an age, but there is no column for it
- difference: TestObjects/\S+ patch code 400 instead of 500
  reason: a patch that cannot be applied to the object is the client's mistake, not an internal error
- difference: TestObjects/pods\.v1 \S+ (code 403 instead of 500|message)
  reason: upstream looks up service accounts and classes with invalid names, and returns the resulting error; Skiff reports that they do not exist
- difference: 'TestObjects/services\.v1 \S+ (missing cause|cause too much): .*'
  reason: addresses and ports are allocated before the other fields are validated, so a different error may be reported if there are several
- difference: 'TestObjects/services\.v1 \S+ refused for: ( |FieldValueInvalid spec\.ports\[\]\.nodePort)'
  reason: upstream's dry runs do not check whether node ports are in their range
- difference: TestObjects/(validating|mutating)webhookconfigurations\S+ .* webhooks\[\]\.clientConfig\.service\.name(space)?
  reason: upstream reports the name if the namespace is missing
- difference: TestObjects/replicationcontrollers\S+ (update|patch) warnings
  reason: upstream warns about the template that is replaced, not about the new one
scheduling: []
