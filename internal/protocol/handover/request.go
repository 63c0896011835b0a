package handover

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/rest"
)

// Both paths take a POST with a Request, and return a Response, or a sentence if they refuse.
const (
	// BoxPath is for a further box. It needs no authentication, because the Request has the credentials.
	BoxPath = "/skiff/v1/migration/box"
	// AdminPath is for administrators. Its lines admit servers, so permission to read all paths is not enough.
	AdminPath = "/skiff/v1/migration/admin"
)

// Action is what a Request asks for.
type Action string

// The actions at BoxPath. The first two need the token of the box's line, the others its secret.
const (
	// Describe returns Plan, PodCIDRs and Waiting, and changes nothing.
	Describe Action = "describe"
	// Begin returns JoinToken. k3s is stopped afterwards.
	Begin Action = "begin"
	// Return holds the node again, unless k3s would run something there that now runs elsewhere.
	Return Action = "return"
	// Returned tells that Skiff and its containers have ended on the box.
	Returned Action = "returned"
)

// The actions at both paths.
const (
	// Verify returns Failed, NotReady and Waiting.
	Verify Action = "verify"
	// Complete makes the node Moved.
	Complete Action = "complete"
	// CheckFinish refuses like Finish, and changes nothing.
	CheckFinish Action = "check-finish"
	// Finish ends the way back for all boxes, unless some have not moved.
	Finish Action = "finish"
)

// The actions at AdminPath.
const (
	// List returns Lines.
	List Action = "list"
	// CheckUndo refuses if Skiff runs on another box than Node.
	CheckUndo Action = "check-undo"
)

// Request is about the box whose node is named Node.
type Request struct {
	Action Action `json:"action"`
	Node   string `json:"node,omitempty"`
	Role   string `json:"role,omitempty"`
	// Token is ID.SECRET of the box's line. It is valid until the node has moved.
	Token string `json:"token,omitempty"`
	// Secret is chosen by the box. Unlike Token, it is not in a shell's history.
	Secret string `json:"secret,omitempty"`
	// OtherBoxes is set if k3s had further boxes.
	OtherBoxes bool `json:"otherBoxes,omitempty"`
}

// Response has the fields that the Action names.
type Response struct {
	Plan Plan `json:"plan,omitzero"`
	// PodCIDRs are the cluster's, unless another program routes them.
	PodCIDRs []netip.Prefix `json:"podCIDRs,omitempty"`
	// Waiting are the other nodes that are held.
	Waiting []string `json:"waiting,omitempty"`
	// JoinToken is valid only for the node's name and role.
	JoinToken string `json:"joinToken,omitempty"`
	// Failed is what must change before the box's move counts as a success. NotReady are other applications that
	// were ready in k3s and are not now, but which may depend on another box.
	Failed   []string `json:"failed,omitempty"`
	NotReady []string `json:"notReady,omitempty"`
	Lines    []Line   `json:"lines,omitempty"`
}

// Line tells how to move a box.
type Line struct {
	Node   string `json:"node"`
	Role   string `json:"role"`
	Server string `json:"server"`
	Token  string `json:"token"`
	// Command is made by whoever prints the line, and knows where the box can get skiff.
	Command string `json:"command,omitempty"`
}

// FormatLines returns the lines for people, after an empty one; "" if there are none.
func FormatLines(lines []Line) (text string) {
	for _, l := range lines {
		text += fmt.Sprintf("\nOn %s (%s), run:\n  %s\n", l.Node, l.Role, l.Command)
	}
	return text
}

// Refusal is a server's sentence about why it does not do what was asked. A retry does not help.
type Refusal string

// ErrFinished refuses an undo that nothing can make safe.
const ErrFinished Refusal = "there is no way back to k3s, because `skiff migrate finish` on another box has ended it for all: run that here too"

func (r Refusal) Error() string { return string(r) }

// Ask sends a request to AdminPath.
func Ask(ctx context.Context, api rest.Interface, q Request) (answer Response, _ error) {
	body, err := json.Marshal(q)
	if err != nil {
		return answer, err
	}
	body, err = api.Post().AbsPath(AdminPath).Body(body).DoRaw(ctx)
	if status, ok := errors.AsType[*apierrors.StatusError](err); ok && status.ErrStatus.Code == http.StatusConflict {
		return answer, Refusal(strings.TrimSpace(string(body)))
	}
	if err == nil {
		err = json.Unmarshal(body, &answer)
	}
	return answer, err
}

// tokenGroup begins the group of a bootstrap token that is valid only for one node.
const tokenGroup = "system:bootstrappers:skiff-node:"

// TokenGroup returns the group that restricts a bootstrap token to a node. Such groups cannot have dots.
func TokenGroup(node string) string { return tokenGroup + strings.ReplaceAll(node, ".", ":") }

// TokenNode returns the node to which the groups restrict a user, "" if there is none.
func TokenNode(groups []string) string {
	for _, g := range groups {
		if node, ok := strings.CutPrefix(g, tokenGroup); ok {
			return strings.ReplaceAll(node, ":", ".")
		}
	}
	return ""
}
