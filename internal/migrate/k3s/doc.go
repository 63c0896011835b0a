// Package k3s describes the k3s on this box, and what takes the place of its settings and files in Skiff. Only
// File.Copy changes anything, and never what belongs to k3s.
//
//	node, err := k3s.Find("")
//	plan, err := node.Plan(k3s.Target{DataDir: "/var/lib/skiff", ConfigDir: "/etc/skiff"})
//	err = plan.Check(parse)
//	// report plan.Settings, and stop if there are plan.Blockers()
//	// copy plan.Files, and write plan.ConfigYAML()
//
// One table, in keys.go and components.go, has all settings of k3s. It also gives the hints for people who use them
// with Skiff, and the table in docs/getting-started/k3s.md.
package k3s
