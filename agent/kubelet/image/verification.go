package image

import (
	"fmt"
	"slices"
	"strings"

	"github.com/distribution/reference"

	"skiff/internal/texts"
)

// Policy determines for which images on the node a pod needs credentials. The names and the default
// are the same as for the kubelet's imagePullCredentialsVerificationPolicy (KEP-2535).
type Policy string

// Policies.
const (
	// NeverVerify lets every pod use every image on the node.
	NeverVerify Policy = "NeverVerify"
	// NeverVerifyPreloadedImages verifies images that the kubelet has pulled, but not those that
	// were imported or existed before. It is the default.
	NeverVerifyPreloadedImages Policy = "NeverVerifyPreloadedImages"
	// NeverVerifyAllowlistedImages verifies all images except those on the allowlist.
	NeverVerifyAllowlistedImages Policy = "NeverVerifyAllowlistedImages"
	// AlwaysVerify verifies all images.
	AlwaysVerify Policy = "AlwaysVerify"
)

var policies = []Policy{NeverVerify, NeverVerifyPreloadedImages, NeverVerifyAllowlistedImages, AlwaysVerify}

// Verification is a policy with its allowlist. The zero value is the default policy.
type Verification struct {
	Policy Policy
	// Allowlist contains repositories (REGISTRY/PATH), or path prefixes (REGISTRY/PATH/*).
	Allowlist []string
}

// PolicyNames returns the names of all policies for messages.
func PolicyNames() string {
	return strings.Join(texts.Plain(policies), ", ")
}

// ValidatePolicy returns an error if the policy is unknown.
func (v *Verification) ValidatePolicy() error {
	if v.Policy != "" && !slices.Contains(policies, v.Policy) {
		return fmt.Errorf("unknown policy %q, expected one of %s", v.Policy, PolicyNames())
	}
	return nil
}

// ValidateAllowlist returns an error for patterns that match nothing, or more than they seem to.
func (v *Verification) ValidateAllowlist() error {
	for _, pattern := range v.Allowlist {
		prefix, wild := strings.CutSuffix(pattern, "/*")
		named, err := reference.ParseNormalizedNamed(prefix)
		switch {
		case strings.Contains(prefix, "*"), wild && prefix == "":
			return fmt.Errorf("%q is invalid, expected a repository like registry.example.org/team/app or registry.example.org/team/*", pattern)
		case wild:
		case err != nil || named.Name() != prefix:
			return fmt.Errorf("%q is invalid, expected a repository without tag or digest, like registry.example.org/team/app", pattern)
		}
	}
	return nil
}

// required reports whether a pod needs credentials for an image from that repository. pulled is
// true if the kubelet has pulled the image.
func (v *Verification) required(repository string, pulled bool) bool {
	switch v.Policy {
	case NeverVerify:
		return false
	case AlwaysVerify:
		return true
	case NeverVerifyAllowlistedImages:
		return !slices.ContainsFunc(v.Allowlist, func(pattern string) bool {
			if prefix, wild := strings.CutSuffix(pattern, "*"); wild {
				return strings.HasPrefix(repository, prefix)
			}
			return repository == pattern
		})
	default:
		return pulled
	}
}
