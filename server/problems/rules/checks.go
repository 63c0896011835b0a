package rules

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/protocol/health"
)

// checks passes on what the components for volumes, manifests, keys and notifications have found. The objects of such a
// problem are the nodes that it depends on.
func checks(c *Cluster) {
	for _, p := range c.Checked {
		f := c.report(p.Subject, metav1.Time{}, p).needing(p.Objects...)
		f.advises = true
		if p.Subject.Kind == "PersistentVolumeClaim" {
			f.affecting(c.users[p.Subject]...)
		}
		for _, node := range p.Objects {
			f.Expected = f.Expected || c.Boxes[node.Name].Rebooting
			switch p.Name {
			case "TrashFillsDisk":
				f.needing(disk(node.Name))
			case "VolumeDiskMissing":
				f.breaking(volumeDisk(node.Name))
			case "VolumeUnreachable":
				f.needing(volumeDisk(node.Name))
			}
		}
		if p.Severity == critical && p.Subject.Kind == "PersistentVolumeClaim" {
			f.breaking(p.Subject)
		}
	}
}

// volumeDisk stands for the disks with a node's volumes.
func volumeDisk(node string) health.Object {
	return health.Object{Kind: "disks for volumes", Name: node}
}
