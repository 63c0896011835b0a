package initiator

import (
	"crypto/md5" //nolint:gosec // every target supports CHAP with MD5, and some nothing else
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"strconv"
)

// Credentials are names and passwords for CHAP. The zero value means that the target needs none.
type Credentials struct {
	User, Password string
	// TargetUser and TargetPassword are what the target must prove to know, if they are set.
	TargetUser, TargetPassword string
}

// Numbers of the algorithms, in the order in which they are offered (RFC 7143, 12.1.3).
const (
	chapMD5    = "5"
	chapSHA256 = "7"
)

// chap is one authentication.
type chap struct {
	Credentials
	algorithm string
	id        byte
	challenge []byte
}

// answer returns the answer to the target's challenge.
func (c *chap) answer(from []pair) ([]pair, error) {
	c.algorithm = find(from, "CHAP_A")
	if c.algorithm != chapMD5 && c.algorithm != chapSHA256 {
		return nil, fmt.Errorf("the target does not support CHAP with MD5 or SHA-256: CHAP_A=%s", c.algorithm)
	}
	id, idErr := strconv.ParseUint(find(from, "CHAP_I"), 0, 8)
	challenge, err := decodeBinary(find(from, "CHAP_C"))
	if err := errors.Join(idErr, err); err != nil {
		return nil, fmt.Errorf("the target sent an invalid CHAP challenge: %w", err)
	}
	answer := []pair{{"CHAP_N", c.User}, {"CHAP_R", encodeBinary(c.hash(byte(id), c.Password, challenge))}}
	if c.TargetPassword == "" {
		return answer, nil
	}
	c.challenge = make([]byte, 17)
	_, _ = rand.Read(c.challenge) // never fails
	c.id, c.challenge = c.challenge[0], c.challenge[1:]
	return append(answer, pair{"CHAP_I", strconv.Itoa(int(c.id))}, pair{"CHAP_C", encodeBinary(c.challenge)}), nil
}

// verify checks the target's answer to the challenge in answer.
func (c *chap) verify(from []pair) error {
	if c.TargetPassword == "" {
		return nil
	}
	got, err := decodeBinary(find(from, "CHAP_R"))
	if err != nil || find(from, "CHAP_N") != c.TargetUser || subtle.ConstantTimeCompare(got, c.hash(c.id, c.TargetPassword, c.challenge)) != 1 {
		return errors.New("the target does not know node.session.auth.password_in, or its name differs from node.session.auth.username_in")
	}
	return nil
}

func (c *chap) hash(id byte, password string, challenge []byte) []byte {
	text := append(append([]byte{id}, password...), challenge...)
	if c.algorithm == chapSHA256 {
		sum := sha256.Sum256(text)
		return sum[:]
	}
	sum := md5.Sum(text) //nolint:gosec // see above
	return sum[:]
}
