// Package security attacks a cluster of the built skiff, like an attacker who has access to a part
// of it: a pod, the permissions of a namespace's administrator, a node's certificate, a join token,
// or only the network. docs/operations/security.md lists what each of them must not be able to do. The package
// only contains tests.
//
// For each vulnerability that was found, the tests try all variants: every kind of object, every
// verb, and every field with the same effect.
package security
