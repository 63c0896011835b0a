package mistakes

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/protocol/volumeapi"
	model "skiff/test/mistakes"
)

// transfer repeats commands until the volume is on the step's node. Each time, it deletes the app's pod, which is tied to its first one.
func (c *cluster) transfer(s model.Step, commands ...[]string) {
	v, server := c.volumes[s.App], c.server()
	c.eventually("a volume can be brought to another node", func() error {
		api := c.client(server).CoreV1()
		pv, err := api.PersistentVolumes().Get(c.Context(), v.name, metav1.GetOptions{})
		if err != nil || volumeapi.HostnameOf(pv) == s.Node {
			return err
		}
		_ = api.Pods(v.namespace).Delete(c.Context(), v.claim, metav1.DeleteOptions{}) // it may be gone
		for i := 0; err == nil && i < len(commands); i++ {
			_, err = server.try(append(commands[i], "-n", v.namespace)...)
		}
		return err
	})
}

func (c *cluster) moveVolume(s model.Step) {
	c.transfer(s, []string{"volume", "move", c.volumes[s.App].claim, "--to", s.Node})
}

func (c *cluster) restoreVolume(s model.Step) {
	claim := c.volumes[s.App].claim
	c.transfer(s, []string{"volume", "backup", claim}, []string{"volume", "restore", claim, "--node", s.Node, "--at", "0s"})
}

func (c *cluster) failOver(s model.Step) {
	v := c.volumes[s.App]
	c.transfer(s, []string{"kubectl", "annotate", "--overwrite", "pvc", v.claim, "skiff/standby-node=" + s.Node}, []string{"volume", "failover", v.claim, "--lost", "--node", s.Node})
}

// followMove does what status advises if the cluster was restored to a time before the volume came to its node.
func (c *cluster) followMove(v *volume, node string) error {
	api := c.client(c.server()).CoreV1()
	pv, err := api.PersistentVolumes().Get(c.Context(), v.name, metav1.GetOptions{})
	if err != nil || volumeapi.HostnameOf(pv) == node || pv.Status.Phase != corev1.VolumeBound {
		return nil // the caller finds out what it is
	}
	_ = api.Pods(v.namespace).Delete(c.Context(), pv.Spec.ClaimRef.Name, metav1.DeleteOptions{})
	_, err = c.server().try("volume", "failover", v.namespace+"/"+pv.Spec.ClaimRef.Name, "--node", node)
	return err
}
