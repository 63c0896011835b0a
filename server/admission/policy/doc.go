// Package policy implements the admission plugins MutatingAdmissionPolicy (KEP-3962) and
// ValidatingAdmissionPolicy (KEP-3488).
//
//	policies that have bindings, indexed by resource, in the order of their names
//	  │ match     rules and selectors of the policy, then of each binding
//	  │ params    the objects that the binding refers to
//	  ▼ evaluate  once for each binding and parameter: match conditions, then the expressions
//	mutations change the object; failed validations deny, warn or are audited
//
// A policy is compiled when it first matches a write, once for each generation. Matching, compilers
// and patchers come from upstream's k8s.io/apiserver. Its plugins are not used, because they import
// the informers of all kinds, and cache all objects of each kind of parameters.
package policy
