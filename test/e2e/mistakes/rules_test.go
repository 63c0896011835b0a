package mistakes

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	model "skiff/test/mistakes"
)

// settle waits until the cluster is what the model says.
func (c *cluster) settle() {
	c.eventually("the servers are those that have joined", c.compareServers)
	c.eventually("the desired state is the last one that somebody asked for", func() error {
		return errors.Join(c.compareClaims(), c.compareEditions())
	})
}

func (c *cluster) compareServers() error {
	all, err := c.members(c.server())
	if err != nil {
		return err
	}
	running, stopped := c.world.Servers(model.Running), c.world.Servers(model.Stopped)
	fit := 0
	for _, m := range all {
		if m.Voter && (m.Reachable && slices.Contains(running, m.ID) || slices.Contains(stopped, m.ID)) {
			fit++
		}
	}
	if fit != len(all) || fit != len(running)+len(stopped) {
		return fmt.Errorf("%v should run and %v be stopped, but the members are %+v", running, stopped, all)
	}
	return nil
}

// compareClaims ends the trial at once if a claim is lost. Its error means that it cannot tell yet.
func (c *cluster) compareClaims() error {
	list, err := c.client(c.server()).CoreV1().PersistentVolumeClaims("").List(c.Context(), metav1.ListOptions{})
	if err != nil {
		return err
	}
	const rule = "a claim that nobody has deleted keeps its volume"
	for app, v := range c.volumes {
		if c.world.Volumes[app].Fate != model.Claimed {
			continue
		}
		i := slices.IndexFunc(list.Items, func(claim corev1.PersistentVolumeClaim) bool { return claim.Spec.VolumeName == v.name })
		switch {
		case i < 0:
			c.refute(rule, "%s no longer has a claim", v)
		case list.Items[i].DeletionTimestamp != nil:
			c.refute(rule, "the claim of %s is being deleted", v)
		case list.Items[i].Status.Phase != corev1.ClaimBound:
			err = fmt.Errorf("the claim of %s is %s", v, list.Items[i].Status.Phase)
		}
	}
	return err
}

func (c *cluster) compareEditions() error {
	list, err := c.client(c.server()).CoreV1().ConfigMaps("default").List(c.Context(), metav1.ListOptions{LabelSelector: "edition"})
	if err != nil {
		return err
	}
	var got []int
	for _, item := range list.Items {
		edition, err := strconv.Atoi(item.Labels["edition"])
		c.must(err)
		got = append(got, edition)
	}
	if slices.Sort(got); !slices.Equal(got, c.world.Stored.Editions()) {
		return fmt.Errorf("the cluster has the editions %v instead of %v", got, c.world.Stored)
	}
	return nil
}

// superseded is in all that a server says after it has met the half of its cluster that goes on.
const superseded = "refuses writes"

// tryWrite writes through a server.
func (c *cluster) tryWrite(b *box) error {
	probe := &corev1.ConfigMap{GenerateName: "write-"}
	_, err := c.client(b).CoreV1().ConfigMaps("default").Create(c.Context(), probe, metav1.CreateOptions{})
	return err
}

func (c *cluster) refusesWrites(b *box) error {
	if err := c.tryWrite(b); err == nil || !strings.Contains(err.Error(), superseded) {
		return fmt.Errorf("the error of a write through %s is: %v", b.NodeName, err)
	}
	return nil
}

// awaitOneHalf waits until the servers that were left behind have stopped taking writes and say so, and the others take them.
func (c *cluster) awaitOneHalf() {
	const rule = "when two halves meet, one stops taking writes and says so"
	for _, name := range c.next.Servers(model.LeftBehind) {
		b := c.boxes[name]
		if !b.alive {
			continue
		}
		c.eventually(rule, func() error {
			if !strings.Contains(b.Log()[b.logged:], superseded) {
				return fmt.Errorf("%s has not logged it", name)
			}
			if r := b.Run("skiff", "status"); r.Code == 0 || !strings.Contains(r.Stdout, superseded) {
				return fmt.Errorf("skiff status on %s: exit code %d\n%s%s", name, r.Code, r.Stdout, r.Stderr)
			}
			return c.refusesWrites(b)
		})
	}
	for _, name := range c.next.Servers(model.Running) {
		c.eventually("when two halves meet, one goes on", func() error { return c.tryWrite(c.boxes[name]) })
	}
}

// checkFiles checks that pods read what was written to each volume.
func (c *cluster) checkFiles() {
	c.awaitManifests()
	c.settle()
	for _, v := range c.volumes {
		c.startReader(v)
	}
	const rule = "every file is in its volume"
	for _, v := range c.volumes {
		if sum := c.checksum(rule, v.namespace, "reader-"+v.claim); sum != v.sum {
			c.refute(rule, "a pod wrote %q to %s, and another one reads %q", v.sum, v, sum)
		}
	}
	c.settle()
}
