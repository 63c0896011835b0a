package cli

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"time"

	"github.com/urfave/cli/v2"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"

	"skiff/internal/cli/install"
	"skiff/internal/host/runstate"
	"skiff/internal/version"
	"skiff/server/cluster/join"
)

// reportInstalled says what runs now, and what to do next.
func reportInstalled(c *cli.Context, done *install.Result) error {
	out, program := c.App.Writer, done.Program
	if found, err := exec.LookPath("skiff"); err == nil && found == program {
		program = "skiff"
	}
	if s := done.State; s == nil {
		fmt.Fprintf(out, "\nSkiff %s is installed. To start it: %s\n", version.Skiff, done.Definition.StartCommand)
	} else {
		fmt.Fprintf(out, "\nSkiff %s is ready: %s.\n", version.Skiff, runs(s))
	}
	if line := done.Definition.AtBoot; line != "" {
		fmt.Fprintf(out, "\nThis box has no init system that skiff knows, so add this line to what runs at boot:\n\n  %s\n", line)
	}
	if done.Upgraded || done.State == nil || done.State.Kubeconfig == "" {
		return nil
	}
	fmt.Fprint(out, nextSteps(program, done.State.Kubeconfig))
	if url := done.State.Dashboard; url != "" {
		fmt.Fprintf(out, "  in a browser:      %s\n", url)
	}
	fmt.Fprint(out, keepPassphrase(program))
	line, err := nextBox(c, done)
	if err != nil {
		return fmt.Errorf("install: skiff is ready, but could not create a token for the next box: %w", err)
	}
	fmt.Fprintf(out, "\nTo add another box, run this there within an hour:\n\n  %s\n", line)
	return nil
}

// nextSteps returns what to try on a new server.
func nextSteps(program, kubeconfig string) string {
	return fmt.Sprintf(`
  its state:         %[1]s status
  the nodes:         %[1]s kubectl get nodes
  the pods:          %[1]s kubectl get pods -A
  your own kubectl:  export KUBECONFIG=%[2]s
`, program, kubeconfig)
}

// keepPassphrase returns what must be done while the box still works.
func keepPassphrase(program string) string {
	return fmt.Sprintf(`
Backups of the cluster cannot be restored without their passphrase, and do not contain the data in volumes.
Print the passphrase now, and keep it somewhere other than this box:

  %s backup passphrase
`, program)
}

// runs describes a process that is ready.
func runs(s *runstate.State) string {
	switch {
	case s.Witness:
		return "a witness at " + s.URL
	case s.Role == join.RoleAgent:
		return "node " + s.Node + " of " + s.URL
	default:
		return s.URL
	}
}

// nextBox creates a token for an agent, and returns the line that installs one on another box.
func nextBox(c *cli.Context, done *install.Result) (string, error) {
	cfg, err := clientcmd.BuildConfigFromFlags("", done.State.Kubeconfig)
	if err != nil {
		return "", err
	}
	client, err := kubernetes.NewForConfig(cfg)
	if err != nil {
		return "", err
	}
	token, err := agentToken(c, client)
	if err != nil {
		return "", err
	}
	t := join.Token{ID: token.ID, Secret: token.Secret, Description: "made by skiff install", Expires: time.Now().Add(time.Hour)}.ForRole(join.RoleAgent)
	if _, err := client.CoreV1().Secrets(join.Namespace).Create(c.Context, t.ToSecret(), metav1.CreateOptions{}); err != nil {
		return "", err
	}
	return installLine(done.Source, join.RoleAgent, done.State.URL, token.String()), nil
}

// installLine returns the command that installs skiff on another box in the way in which it was installed
// here, and joins it to the cluster of server with a role.
func installLine(from install.Source, role, server, token string) string {
	line := installer(from, token)
	if role == join.RoleServer {
		line += " " + role
	}
	if from.Mirror != "" {
		line += " --mirror " + from.Mirror
	}
	return line + " --server " + server
}

// installer returns the beginning of the command, which passes the join token in a variable, because all
// users of that box can read the arguments of its processes.
func installer(from install.Source, token string) string {
	as := "SKIFF_TOKEN=" + token + " "
	if os.Getenv("SUDO_USER") != "" {
		as += "sudo --preserve-env=SKIFF_TOKEN "
	}
	switch {
	case from.Script == "":
		return as + "skiff install"
	case plainURL.MatchString(from.Script):
		return "curl -fsSL " + from.Script + " | " + as + "sh -s -"
	default:
		return as + from.Script
	}
}

// installSource returns where this release comes from. install.sh sets INSTALL_SKIFF_URL to its own URL if
// the next box can trust that, and INSTALL_SKIFF_MIRROR to the mirror that it has used.
func installSource() (s install.Source) {
	if url := os.Getenv("INSTALL_SKIFF_URL"); plainURL.MatchString(url) {
		s.Script = url
	} else if path, err := os.Executable(); err == nil {
		if _, err := os.Stat(filepath.Join(filepath.Dir(path), "install.sh")); err == nil {
			s.Script = "./install.sh"
		}
	}
	if mirror := os.Getenv("INSTALL_SKIFF_MIRROR"); s.Script != "" && plainURL.MatchString(mirror) {
		s.Mirror = mirror
	}
	return s
}

// plainURL matches URLs that need no quotes in a shell.
var plainURL = regexp.MustCompile(`^https?://[\w.:/@%+~\[\]-]+$`)
