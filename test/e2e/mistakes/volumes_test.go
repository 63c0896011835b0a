package mistakes

import (
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/server/volumeadmin"
	"skiff/test/e2e/host"
	model "skiff/test/mistakes"
)

// volume is the volume that an app got first. If a manifest creates its claim again, that one gets another.
type volume struct {
	namespace, claim string
	// name is that of the PersistentVolume.
	name string
	// sum is what sha256sum printed in the pod that wrote the file.
	sum string
}

func (v *volume) String() string {
	return fmt.Sprintf("volume %s (%s/%s)", v.name, v.namespace, v.claim)
}

func (c *cluster) apply(s model.Step) { c.applyThrough(c.server(), s.App) }

func (c *cluster) applyThrough(server *box, app string) {
	file := filepath.Join(server.Dir, "app.yaml")
	c.writeFile(file, c.objects(app))
	// A pod is rejected until its namespace has a service account.
	c.eventually("an app can be applied", func() error {
		_, err := server.try("kubectl", "apply", "--validate=false", "-f", file)
		return err
	})
	c.awaitApp(server, app)
}

// awaitApp waits until the pod of a new app has written its file.
func (c *cluster) awaitApp(server *box, app string) {
	const rule = "a new app writes to its volume"
	v := &volume{}
	v.namespace, v.claim, _ = strings.Cut(app, "/")
	if v.sum = c.checksumThrough(server, rule, v.namespace, v.claim); !strings.HasSuffix(v.sum, "  /data/photo\n") {
		c.refute(rule, "the pod of %s printed %q", app, v.sum)
	}
	c.eventually(rule, func() error {
		claim, err := c.client(server).CoreV1().PersistentVolumeClaims(v.namespace).Get(c.Context(), v.claim, metav1.GetOptions{})
		v.name = claim.Spec.VolumeName
		return err
	})
	c.volumes[app] = v
}

func (c *cluster) checksum(rule, namespace, pod string) string {
	return c.checksumThrough(c.server(), rule, namespace, pod)
}

// checksumThrough returns the line that a pod prints.
func (c *cluster) checksumThrough(server *box, rule, namespace, pod string) (line string) {
	c.eventually(rule, func() error {
		log, err := c.client(server).CoreV1().Pods(namespace).GetLogs(pod, &corev1.PodLogOptions{}).Do(c.Context()).Raw()
		if line = string(log); err != nil || !strings.HasSuffix(line, "\n") {
			return fmt.Errorf("pod %s/%s has printed %q: %v", namespace, pod, line, err)
		}
		return nil
	})
	return line
}

// startReader starts a pod that prints the checksum of the volume's file.
func (c *cluster) startReader(v *volume) {
	pod := &corev1.Pod{
		Name: "reader-" + v.claim,
		Spec: corev1.PodSpec{
			RestartPolicy: corev1.RestartPolicyNever, AutomountServiceAccountToken: new(false),
			Containers: []corev1.Container{{
				Name: "main", Image: host.BoxImage, Command: []string{"sha256sum", "/data/photo"},
				VolumeMounts: []corev1.VolumeMount{{Name: "data", MountPath: "/data"}},
			}},
			Volumes: []corev1.Volume{{Name: "data", PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: v.claim}}},
		},
	}
	c.eventually("a pod can be created", func() error {
		_, err := c.client(c.server()).CoreV1().Pods(v.namespace).Create(c.Context(), pod, metav1.CreateOptions{})
		if apierrors.IsAlreadyExists(err) {
			return nil
		}
		return err
	})
}

// deleteClaim does not wait until the volume is in the trash, so that the next step can interrupt that.
func (c *cluster) deleteClaim(s model.Step) {
	v, api := c.volumes[s.App], c.client(c.server()).CoreV1()
	claims := api.PersistentVolumeClaims(v.namespace)
	c.eventually("a claim can be deleted", func() error {
		claim, err := claims.Get(c.Context(), v.claim, metav1.GetOptions{})
		if apierrors.IsNotFound(err) || err == nil && claim.Spec.VolumeName != v.name {
			return nil
		}
		// The pod is deleted each time, because a manifest may create it again.
		return errors.Join(fmt.Errorf("the claim of %s still exists", v), err,
			claims.Delete(c.Context(), v.claim, *metav1.NewPreconditionDeleteOptions(string(claim.UID))),
			api.Pods(v.namespace).Delete(c.Context(), v.claim, metav1.DeleteOptions{}))
	})
}

func (c *cluster) deleteNamespace(s model.Step) {
	namespaces := c.client(c.server()).CoreV1().Namespaces()
	var first *corev1.Namespace
	c.eventually("a namespace can be deleted", func() error {
		now, err := namespaces.Get(c.Context(), s.Namespace, metav1.GetOptions{})
		switch {
		case apierrors.IsNotFound(err):
			return nil
		case err != nil:
			return err
		case first == nil:
			first = now
		case now.UID != first.UID:
			return nil // a manifest has created it again
		}
		if now.DeletionTimestamp == nil {
			err = namespaces.Delete(c.Context(), s.Namespace, *metav1.NewPreconditionDeleteOptions(string(now.UID)))
		}
		return errors.Join(fmt.Errorf("it still exists: %+v", now.Status), err)
	})
}

// undelete finds the volume with `skiff volume list`, and brings it back, under another name if its own is taken.
func (c *cluster) undelete(s model.Step) {
	const rule = "a volume without a claim can be undeleted"
	v, server, fate := c.volumes[s.App], c.server(), c.world.Volumes[s.App].Fate
	c.eventually(rule, func() error {
		if err := c.followMove(v, c.world.Volumes[s.App].Node); err != nil {
			return err
		}
		state, err := listedAs(server, v)
		switch {
		case err != nil:
			return err
		case state == volumeadmin.Deleted && fate == model.Orphaned:
			c.refute("a volume that nobody has deleted is not in the trash", "%s is in the trash", v)
		case state == volumeadmin.State(corev1.VolumeBound):
			return c.findClaim(v) // a restore has brought it back, or an earlier attempt
		}
		command := []string{"volume", "undelete", v.name}
		if _, err = server.try(command...); err != nil && strings.Contains(err.Error(), "--node") { // its former node still has a copy
			command = append(command, "--node", c.world.Volumes[s.App].Node)
			_, err = server.try(command...)
		}
		if err != nil && strings.Contains(err.Error(), "--as") {
			_, err = server.try(append(command, "--as", fmt.Sprintf("%s/%s-%d", v.namespace, v.claim, c.begun))...)
		}
		return errors.Join(err, c.findClaim(v))
	})
}

// listedAs returns the volume's state according to `skiff volume list`.
func listedAs(server *box, v *volume) (volumeadmin.State, error) {
	var all string
	for _, deleted := range []string{"--deleted=true", "--deleted=false"} {
		out, err := server.try("volume", "list", deleted, "-o", "json")
		if err != nil {
			return "", err
		}
		var list []volumeadmin.Volume
		if err := json.Unmarshal([]byte(out), &list); err != nil {
			return "", err
		}
		if i := slices.IndexFunc(list, func(listed volumeadmin.Volume) bool { return listed.Name == v.name }); i >= 0 {
			return list[i].State, nil
		}
		all += out
	}
	return "", fmt.Errorf("%s is not listed:\n%s", v, all)
}

// findClaim sets the name of the claim that is bound to the volume.
func (c *cluster) findClaim(v *volume) error {
	list, err := c.client(c.server()).CoreV1().PersistentVolumeClaims(v.namespace).List(c.Context(), metav1.ListOptions{})
	if err != nil {
		return err
	}
	for _, claim := range list.Items {
		if claim.Spec.VolumeName == v.name && claim.Status.Phase == corev1.ClaimBound {
			v.claim = claim.Name
			return nil
		}
	}
	return fmt.Errorf("no claim is bound to %s", v)
}
