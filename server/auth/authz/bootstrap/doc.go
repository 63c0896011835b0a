// Package bootstrap creates the default objects of every cluster: the namespaces default and
// kube-*, the default roles and bindings, the two system priority classes, and the default flow
// control objects. They are the same as in upstream v1.37.
//
//	err := bootstrap.Ensure(ctx, client)   // at each start of an API server, with a user of system:masters
//
// Ensure lists each kind once and only writes objects that are missing or incomplete, many at a
// time. A new cluster gets its 200 or so objects in about a tenth of a second. If all exist, a
// start costs nine lists. Changes by users are kept, and objects whose annotation
// rbac.authorization.kubernetes.io/autoupdate is "false" are not updated.
package bootstrap
