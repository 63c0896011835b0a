// Package membership manages the servers of a cluster: machines join as servers, and administrators
// list and remove them.
//
//	kept, err := membership.Load(dataDir)                  // on each start
//	joined, err := membership.Join(ctx, JoinConfig{...})   // on the first one
//	Admission{...}.Admit(ctx, request)                     // on the server that it joins
package membership
