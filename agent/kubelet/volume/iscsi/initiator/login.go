package initiator

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
)

// The stages of a login, and fields of its PDUs (RFC 7143, 11.12 and 11.13).
const (
	securityStage    = 0
	operationalStage = 1
	fullFeature      = 3

	headerLength = 48
	loginRequest = 0x43 // with the flag for immediate delivery
	loginAnswer  = 0x23
	transit      = 0x80
	unfinished   = 0x40
)

// Limits of what a target can make the node do.
const (
	maxRounds    = 32
	maxLoginText = 64 << 10
)

// maxReceive is the size of the data segments that this side accepts.
const maxReceive = 256 << 10

// settings are the result of a login.
type settings struct {
	maxSend, maxBurst, firstBurst int
	initialR2T, immediateData     bool
	headerDigest, dataDigest      bool
	group                         int // of the portal
	statSN                        uint32
}

// exchange sends a PDU and returns the answer.
type exchange func(ctx context.Context, header, data []byte) ([]byte, error)

// login is a login in progress.
type login struct {
	target   *Target
	isid     [6]byte
	exchange exchange
	handle   uint16 // of the target for this session
	settings
}

// movedError is returned if the target wants the initiator to log in elsewhere.
type movedError struct{ address string }

func (e *movedError) Error() string { return "the target has moved to " + e.address }

// run logs in.
func (l *login) run(ctx context.Context) error {
	l.settings = settings{maxSend: 8 << 10, maxBurst: 256 << 10, firstBurst: 64 << 10, initialR2T: true, immediateData: true}
	if err := l.authenticate(ctx); err != nil {
		return err
	}
	return l.negotiate(ctx)
}

func (l *login) authenticate(ctx context.Context) error {
	first := []pair{{"InitiatorName", l.target.Initiator}, {"TargetName", l.target.Name}, {"SessionType", "Normal"}}
	if l.target.Credentials == (Credentials{}) {
		_, err := l.finish(ctx, securityStage, operationalStage, append(first, pair{"AuthMethod", "None"}))
		return err
	}
	answer, _, err := l.send(ctx, securityStage, securityStage, append(first, pair{"AuthMethod", "CHAP"}))
	if err != nil {
		return err
	}
	if method := find(answer, "AuthMethod"); method != "CHAP" {
		return fmt.Errorf("the target does not support CHAP: AuthMethod=%s", method)
	}
	for _, p := range answer {
		if _, err := l.apply(p); err != nil {
			return err
		}
	}
	if answer, _, err = l.send(ctx, securityStage, securityStage, []pair{{"CHAP_A", chapMD5 + "," + chapSHA256}}); err != nil {
		return err
	}
	c := &chap{Credentials: l.target.Credentials}
	proof, err := c.answer(answer)
	if err != nil {
		return err
	}
	if answer, err = l.finish(ctx, securityStage, operationalStage, proof); err != nil {
		return err
	}
	return c.verify(answer)
}

// negotiate agrees on the parameters of the session.
func (l *login) negotiate(ctx context.Context) error {
	_, err := l.finish(ctx, operationalStage, fullFeature, []pair{
		{"HeaderDigest", "None,CRC32C"}, {"DataDigest", "None,CRC32C"}, {"InitialR2T", "No"}, {"ImmediateData", "Yes"},
		{"MaxRecvDataSegmentLength", strconv.Itoa(maxReceive)}, {"MaxBurstLength", "16776192"}, {"FirstBurstLength", strconv.Itoa(maxReceive)},
		{"MaxOutstandingR2T", "1"}, {"MaxConnections", "1"}, {"DataPDUInOrder", "Yes"}, {"DataSequenceInOrder", "Yes"},
		{"DefaultTime2Wait", "2"}, {"DefaultTime2Retain", "0"}, {"ErrorRecoveryLevel", "0"},
	})
	return err
}

// finish sends the pairs and continues until the target agrees to go on to the next stage. It returns all
// answers.
func (l *login) finish(ctx context.Context, stage, next byte, pairs []pair) ([]pair, error) {
	sent := map[string]bool{}
	var all []pair
	for range maxRounds {
		for _, p := range pairs {
			sent[p.key] = true
		}
		answer, done, err := l.send(ctx, stage, next, pairs)
		if err != nil {
			return nil, err
		}
		all = append(all, answer...)
		pairs = nil
		for _, p := range answer {
			asks, err := l.apply(p)
			if err != nil {
				return nil, err
			}
			if asks && !sent[p.key] && stage == operationalStage {
				pairs = append(pairs, pair{p.key, "NotUnderstood"})
			}
		}
		if done {
			return all, nil
		}
	}
	return nil, errors.New("the target did not finish the login")
}

// apply applies a value from the target. It reports whether the target expects an answer, unless the
// value is one itself.
func (l *login) apply(p pair) (asks bool, err error) {
	if p.value == "Reject" {
		return false, fmt.Errorf("the target rejects %s", p.key)
	}
	switch p.key {
	case "HeaderDigest":
		l.headerDigest = p.value == "CRC32C"
	case "DataDigest":
		l.dataDigest = p.value == "CRC32C"
	case "InitialR2T":
		l.initialR2T = p.value == "Yes"
	case "ImmediateData":
		l.immediateData = p.value == "Yes"
	case "MaxRecvDataSegmentLength":
		l.maxSend, err = number(p)
		return false, err
	case "MaxBurstLength":
		l.maxBurst, err = number(p)
	case "FirstBurstLength":
		l.firstBurst, err = number(p)
	case "TargetPortalGroupTag":
		l.group, err = strconv.Atoi(p.value)
		return false, err
	case "TargetAlias", "TargetAddress":
		return false, nil
	}
	return true, err
}

// number parses a length (RFC 7143, 13.12 to 13.14).
func number(p pair) (int, error) {
	n, err := strconv.ParseUint(p.value, 0, 24)
	if err != nil || n < 512 {
		return 0, fmt.Errorf("the target sent an invalid value: %s=%s", p.key, p.value)
	}
	return int(n), nil
}

// send sends a PDU, and returns the answer. done is true if the target has gone on to the next stage.
func (l *login) send(ctx context.Context, stage, next byte, pairs []pair) (answer []pair, done bool, err error) {
	data := encode(pairs)
	var text []byte
	for range maxRounds {
		flags := stage<<2 | next
		if next != stage {
			flags |= transit
		}
		reply, err := l.exchange(ctx, l.header(flags, len(data)), data)
		if err != nil {
			return nil, false, err
		}
		if err := l.check(reply); err != nil {
			return nil, false, err
		}
		text = append(text, reply[headerLength:headerLength+dataLength(reply)]...)
		if len(text) > maxLoginText {
			break
		}
		if reply[1]&unfinished == 0 {
			pairs, err := decode(text)
			return pairs, reply[1]&transit != 0 && reply[1]&3 == next, err
		}
		data = nil
	}
	return nil, false, errors.New("the target's answer is too long")
}

func (l *login) header(flags byte, length int) []byte {
	h := make([]byte, headerLength)
	h[0], h[1] = loginRequest, flags
	h[5], h[6], h[7] = byte(length>>16), byte(length>>8), byte(length)
	copy(h[8:], l.isid[:])
	binary.BigEndian.PutUint16(h[14:], l.handle)
	binary.BigEndian.PutUint32(h[28:], l.statSN)
	return h
}

func dataLength(pdu []byte) int { return int(pdu[5])<<16 | int(pdu[6])<<8 | int(pdu[7]) }

// check reads the header of an answer.
func (l *login) check(reply []byte) error {
	if len(reply) < headerLength || reply[0]&0x3f != loginAnswer || len(reply) < headerLength+dataLength(reply) {
		return errors.New("the target sent an invalid answer")
	}
	l.handle = binary.BigEndian.Uint16(reply[14:])
	l.statSN = binary.BigEndian.Uint32(reply[24:]) + 1
	class, detail := reply[36], reply[37]
	switch {
	case class == 0:
		return nil
	case class == 1:
		pairs, err := decode(reply[headerLength : headerLength+dataLength(reply)])
		if err != nil {
			return err
		}
		address, _, _ := strings.Cut(find(pairs, "TargetAddress"), ",") // without the portal group
		if _, _, err := net.SplitHostPort(address); err != nil {
			address += ":" + defaultPort
		}
		return &movedError{address}
	}
	text, ok := refusals[[2]byte{class, detail}]
	if !ok {
		text = fmt.Sprintf("the target refused the login with status 0x%02x%02x", class, detail)
	}
	return errors.New(text)
}

// refusals explain the most frequent values of Status-Class and Status-Detail.
var refusals = map[[2]byte]string{
	{2, 1}: "the target refused the user name or password (CHAP)",
	{2, 2}: "the target does not allow this initiator",
	{2, 3}: "there is no such target",
	{2, 4}: "the target was removed",
	{2, 6}: "the target has too many connections",
	{3, 1}: "the target is not available at the moment",
	{3, 2}: "the target has no resources left",
}
