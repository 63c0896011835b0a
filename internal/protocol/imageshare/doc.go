// Package imageshare is the protocol with which nodes get images from each other, and both of its ends on a node
// (docs/internals/adr/0047). A server is always in between: it reaches every node, and decides who gets what.
//
//	node that pulls              server                    other nodes
//	Pull ── POST Path+OP ──▶ imagerelay ── POST NodePath+OP ──▶ Holder
//
//	find      what does this name mean?        offer     do you have it, and for whom?
//	locate    who has this digest?             turn      is somebody pulling it?
//	manifest  an index or a manifest           manifest
//	blob      a configuration or a layer       blob
//
// The body of each request is a Request. Nothing is announced or stored, and nothing runs between pulls.
package imageshare
