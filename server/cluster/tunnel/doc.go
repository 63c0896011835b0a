// Package tunnel connects to nodes behind NAT or a firewall, which cannot be dialed, through the
// connection that each of them has opened. (docs/internals/adr/0012)
//
//	agent                                        server
//	GET /skiff/v1/tunnel, node's certificate ──▶ Server.ServeHTTP
//	            ◀── 101, yamux from here on ──
//	own API, own pods ◀── streams ───────────── Server.Dial(ctx, node, address)
//
// An idle tunnel costs the server two goroutines. BenchmarkIdleTunnels measures its cost.
package tunnel
