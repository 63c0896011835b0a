package external

import (
	"errors"
	"fmt"
	"strings"

	"k8s.io/apiserver/pkg/authentication/user"
)

// reserved is the prefix of the names of the cluster's own users and groups.
const reserved = "system:"

// checkUser returns an error if a user has a reserved name or group. It accepts
// system:authenticated, because webhooks that are API servers themselves return it.
func checkUser(u user.Info) error {
	if u == nil || u.GetName() == "" {
		return errors.New("the user has no name")
	}
	if strings.HasPrefix(u.GetName(), reserved) {
		return fmt.Errorf("user %q: names with the prefix %s are reserved for the cluster", u.GetName(), reserved)
	}
	for _, g := range u.GetGroups() {
		if strings.HasPrefix(g, reserved) && g != user.AllAuthenticated {
			return fmt.Errorf("user %q: group %q: names with the prefix %s are reserved for the cluster", u.GetName(), g, reserved)
		}
	}
	return nil
}
