// Package flowcontrol implements API Priority and Fairness (KEP-1040). It uses the cluster's
// FlowSchemas and PriorityLevelConfigurations to decide which requests run now, which wait and
// which are rejected.
//
//	c := flowcontrol.New(600, 15*time.Second)
//	c.Configure(schemas, levels) // whenever one of the objects changed
//	r := c.Classify(user, info)
//	if err := r.Enter(ctx, seats); err != nil { ... } // 429
//	defer r.Leave()
//
// A flow schema assigns a request to a priority level, and to a flow within the level: the requests
// of one user, or those for one namespace. Each level has its own seats. Other levels may borrow
// some of them while the level does not need them, and the level gets the next seats that become
// free. Flows of a level share its seats evenly over time. Each flow is assigned a few of the
// level's queues, so that a flow that floods the server mostly delays itself.
//
// Upstream's package of the same name is not used, because it adds 1.6 MB to the executable
// (including etcd's client) and 5 µs to each request, wakes up every ten seconds, and writes its
// status with server-side apply. Upstream reassigns borrowed seats every ten seconds, based on past
// demand. This package reassigns them immediately.
package flowcontrol
