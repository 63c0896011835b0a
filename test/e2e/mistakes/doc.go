// Package mistakes tests that no mistake costs data. It takes the steps that test/mistakes draws on three
// real servers and an agent, and compares the cluster with the model after each. In the end, a pod
// reads the file of each volume that ever existed. The package only contains tests; docs/internals/development.md
// describes their variables.
package mistakes
