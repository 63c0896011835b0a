// Package oracle compares Skiff with Kubernetes' own code. Its tests send the same requests to
// both, and report differences in:
//
//   - defaults, validation, warnings, Tables and patches: API requests with the manifests in
//     testdata/kinds, testdata/applications and the documentation, with random changes from a
//     fixed seed;
//   - server-side apply: sequences of applies, updates and patches by several managers, to the same
//     manifests;
//   - custom resources: definitions with random schemas, made of testdata/schemas.yaml, and sequences
//     of requests for their objects, before and after a change of the schema;
//   - admission: random writes under the quotas and limit ranges in testdata/quotas.yaml, and under
//     the policies in testdata/policies.yaml;
//   - scheduling: the feasible nodes, the reasons for the others, and the scores, for random
//     clusters and pods.
//
// Upstream's code runs in a separate program, skiff/test/oracle/upstream, whose path is in
// SKIFF_UPSTREAM; without it, the tests are skipped. `make oracle` builds it and runs the long
// version. SKIFF_ORACLE_ROUNDS is the number of changes to each manifest for each verb; the
// numbers of all other cases grow with it. With -v, the tests print how many requests were accepted and
// refused. They fail if that is too one-sided to compare much.
//
// Each difference is reported once, with the smallest object that shows it, or with the writes that
// led to it. Intended differences are in testdata/intended.yaml, bugs in testdata/faults.yaml, with
// reasons. The long version fails if an entry no longer matches anything.
package oracle
