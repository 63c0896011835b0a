// Package auth has no code. The packages below it answer three questions about each request: who has sent it (authn), whether
// it is allowed (authz), and what is recorded about it (audit).
package auth
