// Package classifier compiles network policies into a decision tree for each pod of a node. It does not
// depend on the kernel.
//
//	pod's address ─► tier ─► peer's address ─► protocol and port ─► action, with the policy's counter
//
// Each arrow is one lookup, and a pod has at most four tiers, however many policies there are. The inner nodes are
// named after their content, so pods with the same policies share them, and applying a change means adding the
// nodes that are missing.
//
//	c := classifier.New()
//	c.Set(key, object)
//	ruleset := c.Compile(localPods)
package classifier
