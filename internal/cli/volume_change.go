package cli

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"
	corev1 "k8s.io/api/core/v1"

	"skiff/internal/printable"
	"skiff/server/volumeadmin"
)

// undeleteTime is how long an undelete waits for pods, claims and namespaces to end, and undeletePoll how often it looks.
const undeleteTime, undeletePoll = 3 * time.Minute, 250 * time.Millisecond

// selection says which volumes a command is for.
type selection struct {
	// states are those of the volumes that arguments can name, and what describes them.
	states []volumeadmin.State
	what   string
	// all is the flag that selects all volumes in the first state, "" for none.
	all string
}

// choose returns the volumes that the command line selects. A claim that stands for several is an error: the latest
// one may be the empty volume that the application got after the mistake.
func (s selection) choose(c *cli.Context) (*volumeClient, []volumeadmin.Volume, error) {
	all := s.all != "" && c.Bool(s.all)
	if all == c.Args().Present() {
		return nil, nil, usagef("usage: %s", strings.ReplaceAll(c.Command.UsageText, "\n", "; or: "))
	}
	client, err := askVolumes(c)
	if err != nil {
		return nil, nil, err
	}
	if all {
		return client, client.in(s.states[0]), nil
	}
	var chosen []volumeadmin.Volume
	for _, name := range c.Args().Slice() {
		other := func(v volumeadmin.Volume) bool {
			return name != v.Name && name != v.ClaimKey() && (name != v.Claim || !c.IsSet("namespace"))
		}
		named, fitting := slices.DeleteFunc(slices.Clone(client.volumes), other), slices.DeleteFunc(client.in(s.states...), other)
		switch {
		case len(named) == 0:
			return nil, nil, fmt.Errorf("volume %s: there is no volume %s%s `skiff volume list` and `skiff volume list --deleted` show their PVCs as NAMESPACE/PVC",
				c.Command.Name, name, cmp.Or(s.suggest(client, name), ";"))
		case len(fitting) == 0:
			return nil, nil, fmt.Errorf("volume %s: %s is not %s, but %s; nothing was changed", c.Command.Name, name, s.what, named[0].State)
		case len(fitting) > 1:
			_ = writeVolumes(c.App.ErrWriter, fitting, time.Now()) // the error follows in any case
			return nil, nil, fmt.Errorf("volume %s: %s matches these %d volumes: %s; nothing was changed", c.Command.Name, name, len(fitting), howToChoose(fitting))
		}
		chosen = append(chosen, fitting[0])
	}
	return client, chosen, nil
}

// howToChoose says what tells volumes apart. A name is not always enough: a volume keeps it when it moves, so a node
// that was away has a copy with the same one, and so has a disk that somebody has copied.
func howToChoose(list []volumeadmin.Volume) string {
	how := "name one of them by its VOLUME"
	for i, v := range list {
		for _, other := range list[:i] {
			switch {
			case other.Name != v.Name:
			case other.Node == v.Node:
				return printable.Text(fmt.Sprintf("put old_ before the name of the directory that you do not want, %s or %s", other.Path, v.Path))
			default:
				how = "name one of them by its VOLUME, and its NODE with --node"
			}
		}
	}
	return how
}

// arguments returns what selects a volume on a command line.
func (c *volumeClient) arguments(v volumeadmin.Volume) string {
	if slices.ContainsFunc(c.all, func(o volumeadmin.Volume) bool { return o.Name == v.Name && o.Node != v.Node }) {
		return printable.Text(v.Name + " --node " + v.Node)
	}
	return printable.Text(v.Name)
}

// suggest names a claim that is similar to a mistyped one, unless the command takes data away.
func (s selection) suggest(client *volumeClient, name string) string {
	if client.Command.Name != "undelete" {
		return ""
	}
	var claims, namesakes []string
	for _, v := range client.in(s.states...) {
		if claims = append(claims, printable.Text(v.ClaimKey())); v.Claim == name {
			namesakes = append(namesakes, printable.Text(v.ClaimKey()))
		}
	}
	if slices.Sort(namesakes); len(namesakes) > 0 {
		return ", did you mean " + strings.Join(slices.Compact(namesakes), " or ") + "?"
	}
	return didYouMean(name, claims)
}

func undeleteVolumes(c *cli.Context) error {
	if c.IsSet("as") && c.Args().Len() != 1 {
		return usagef("--as takes exactly one volume")
	}
	states := []volumeadmin.State{volumeadmin.Orphaned, volumeadmin.Deleted, volumeadmin.State(corev1.VolumeReleased), volumeadmin.State(corev1.VolumeAvailable)}
	client, chosen, err := selection{states, "deleted, orphaned or released", "all-orphaned"}.choose(c)
	if err != nil {
		return err
	}
	if len(chosen) == 0 {
		fmt.Fprintln(c.App.Writer, "There are no orphaned volumes.")
	}
	var errs []error
	for _, v := range chosen {
		// Copies on two nodes usually have the same path, and one of them is out of date.
		rival := func(o volumeadmin.Volume) bool {
			return o.ClaimKey() == v.ClaimKey() && (o.Node != v.Node || o.Path != v.Path)
		}
		if slices.ContainsFunc(chosen, rival) {
			errs = append(errs, fmt.Errorf("volume undelete: PVC %s has had several volumes; for the one that was created %s: skiff volume undelete %s", v.ClaimKey(), ago(v.Created, time.Now()), client.arguments(v)))
			continue
		}
		if why := client.doubt(v); why != "" {
			errs = append(errs, fmt.Errorf("volume undelete: %s; nothing was changed. If this is the volume that you want, run the command with %s instead", printable.Text(why), client.arguments(v)))
			continue
		}
		errs = append(errs, client.undelete(v))
	}
	return errors.Join(errs...)
}

// doubt returns why a volume has to be named itself, "" if it was, or need not be. That it has belonged to a claim is
// only its node's word.
func (c *volumeClient) doubt(v volumeadmin.Volume) string {
	if slices.Contains(c.Args().Slice(), v.Name) {
		return ""
	}
	if len(c.unasked) > 0 && !c.IsSet("node") {
		return fmt.Sprintf("node %s has a volume of PVC %s, but node %s may have another one", v.Node, v.ClaimKey(), c.unasked[0])
	}
	for _, present := range c.all {
		switch claim := cmp.Or(c.String("as"), v.ClaimKey()); {
		case !c.Bool("replace") || present.ClaimKey() != claim || present.Name == v.Name || !slices.Contains(claimed, present.State):
		case present.Chosen: // the same command must not swap the volumes back
			return fmt.Sprintf("PVC %s has the volume that was chosen for it", claim)
		case v.Created.After(present.Created) && !present.Created.IsZero():
			return fmt.Sprintf("the current volume of PVC %s is the older one, so this one may be the empty one", claim)
		case present.Node != v.Node:
			return fmt.Sprintf("PVC %s is on node %s, and its pods and their Secrets would move to node %s", claim, present.Node, v.Node)
		}
	}
	return ""
}

// claimed are the states of volumes that a claim may have.
var claimed = []volumeadmin.State{volumeadmin.State(corev1.VolumeBound), volumeadmin.Unknown, volumeadmin.Missing}

// undelete repeats the order until the volume has its claim.
func (c *volumeClient) undelete(v volumeadmin.Volume) error {
	// The claim is always named, so that the node cannot choose another one than it has listed.
	o := volumeadmin.Order{Node: v.Node, Name: v.Name, As: cmp.Or(c.String("as"), v.ClaimKey()), Replace: c.Bool("replace")}
	for began, said := time.Now(), ""; ; {
		var outcome volumeadmin.Outcome
		if err := c.order(o, &outcome); err != nil {
			return err
		}
		switch waited := time.Since(began); {
		case outcome.Waiting == "":
			fmt.Fprintf(c.App.Writer, "PVC %s has volume %s on node %s again.\n", o.As, v.Name, v.Node)
			for _, had := range c.in(volumeadmin.State(corev1.VolumeBound)) {
				if had.ClaimKey() == o.As {
					fmt.Fprintf(c.App.Writer, "It no longer has volume %[1]s, which goes to the trash unless it is retained. To undo this: skiff volume undelete %[1]s --replace\n", had.Name)
				}
			}
			return nil
		case waited > undeleteTime:
			return fmt.Errorf("volume undelete: still waiting for %s; the data is safe, and you can run the same command to continue", outcome.Waiting)
		case waited > 2*time.Second && outcome.Waiting != said:
			said = outcome.Waiting
			fmt.Fprintf(c.App.ErrWriter, "Waiting for %s.\n", said)
		}
		select {
		case <-c.Done():
			return errors.New("volume undelete: interrupted; the data is safe, and you can run the same command to continue")
		case <-time.After(undeletePoll):
		}
	}
}

func deleteVolumes(c *cli.Context) error {
	client, chosen, err := selection{states: []volumeadmin.State{volumeadmin.Orphaned}, what: "orphaned"}.choose(c)
	if err != nil {
		return err
	}
	return client.orderEach(chosen, "Moved volume %s of PVC %s to the trash.\n")
}

func purgeVolumes(c *cli.Context) error {
	client, chosen, err := selection{[]volumeadmin.State{volumeadmin.Deleted}, "in the trash", "all"}.choose(c)
	if err != nil {
		return err
	}
	if len(chosen) == 0 {
		fmt.Fprintln(c.App.Writer, client.emptyTrash())
		return nil
	}
	if !c.Bool("yes") {
		if err := writeVolumes(c.App.Writer, chosen, time.Now()); err != nil {
			return err
		}
		if !isTerminal(os.Stdin) {
			return usagef("volume purge: there is no terminal to ask for confirmation; pass --yes to erase these volumes for good")
		}
		fmt.Fprintln(c.App.Writer, "This erases these volumes for good.")
		if !typesYes(c) {
			return errors.New("volume purge: nothing was erased")
		}
	}
	return client.orderEach(chosen, "Erased volume %s of PVC %s.\n")
}

// orderEach sends the command's order for each volume. done formats its name and its claim.
func (c *volumeClient) orderEach(list []volumeadmin.Volume, done string) error {
	var errs []error
	for _, v := range list {
		if err := c.order(volumeadmin.Order{Node: v.Node, Name: v.Name}, nil); err != nil {
			errs = append(errs, err)
			continue
		}
		fmt.Fprint(c.App.Writer, printable.Text(fmt.Sprintf(done, v.Name, v.ClaimKey())))
	}
	return errors.Join(errs...)
}
