# Differences from upstream that are bugs or missing features, in the format of intended.yaml.
# Remove the entry when you fix one.
objects:
- difference: 'TestObjects/(device|resource)\w+\.v1\.resource\.k8s\.io .*'
  reason: most fields of devices are not validated yet, and resource claims and slices are not scheduled
- difference: 'TestObjects/(apiservices|clustertrustbundles)\S+ (create|table) (missing cause|accepted in spite of): FieldValueInvalid metadata\.generateName'
  reason: no generated name can be valid for these kinds; Skiff only reports the name, not generateName
- difference: 'TestObjects/endpointslices\S+ (update|patch) field \.metadata\.generation'
  reason: a change of only deprecatedTopology does not increase the generation
- difference: 'TestObjects/pods\.v1 status table field \.rows\[\]\.conditions'
  reason: the table rows of finished pods lack the condition Completed
- difference: 'TestObjects/prioritylevelconfigurations\S+ .* spec\.limited\.limitResponse\..*'
  reason: limits are validated where the type is missing and not where it is Exempt; upstream does it the other way round
- difference: 'TestObjects/replicationcontrollers\S+ (update|patch) warnings'
  reason: every change of the template repeats all of its warnings
- difference: 'TestObjects/volumeattachments\S+ .* spec\.source\.inlineVolumeSpec.*'
  reason: volumes described in an attachment are not validated
scheduling: []
