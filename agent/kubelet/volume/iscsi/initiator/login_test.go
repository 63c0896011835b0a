package initiator

import (
	"context"
	"encoding/binary"
	"strings"
	"testing"
)

// target is the side of a target in a login, as far as the tests need it. It checks what it receives.
type target struct {
	t *testing.T
	Credentials
	algorithm string
	// status is Status-Class and Status-Detail of the first answer, and text its data.
	status [2]byte
	text   string
	// split makes it send its parameters in two PDUs, and ask for a key that initiators need not know.
	split   bool
	serial  uint32
	chap    chap
	pending []pair
}

func (tt *target) exchange(_ context.Context, header, data []byte) ([]byte, error) {
	tt.t.Helper()
	if got := binary.BigEndian.Uint32(header[28:]); got != tt.serial {
		tt.t.Errorf("ExpStatSN %d, want %d", got, tt.serial)
	}
	if got := dataLength(header); got != len(data) {
		tt.t.Errorf("data of %d bytes, want %d", len(data), got)
	}
	sent, err := decode(data)
	if err != nil {
		tt.t.Fatal(err)
	}
	flags := header[1]
	var answer []pair
	if stage := flags >> 2 & 3; stage == securityStage {
		answer = tt.authenticate(sent)
	} else {
		answer, flags = tt.negotiate(sent, flags)
	}
	reply := make([]byte, headerLength)
	text := append([]byte(tt.text), encode(answer)...)
	reply[0], reply[1], reply[6], reply[7], reply[36], reply[37] = loginAnswer, flags, byte(len(text)>>8), byte(len(text)), tt.status[0], tt.status[1]
	binary.BigEndian.PutUint32(reply[24:], tt.serial)
	tt.serial++
	return append(append(reply, text...), make([]byte, -len(text)&3)...), nil
}

func (tt *target) authenticate(sent []pair) []pair {
	switch {
	case find(sent, "AuthMethod") != "":
		if find(sent, "InitiatorName") != "iqn.a" || find(sent, "TargetName") != "iqn.b" {
			tt.t.Errorf("got %v", sent)
		}
		return []pair{{"TargetPortalGroupTag", "7"}, {"AuthMethod", find(sent, "AuthMethod")}}
	case find(sent, "CHAP_A") != "":
		tt.chap = chap{algorithm: tt.algorithm, id: 9, challenge: []byte("a challenge")}
		return []pair{{"CHAP_A", tt.algorithm}, {"CHAP_I", "9"}, {"CHAP_C", "0bYSBjaGFsbGVuZ2U="}}
	}
	want := encodeBinary(tt.chap.hash(9, tt.Password, tt.chap.challenge))
	if find(sent, "CHAP_N") != tt.User || find(sent, "CHAP_R") != want {
		tt.status = [2]byte{2, 1}
	}
	if find(sent, "CHAP_I") == "" {
		return nil
	}
	mutual := chap{User: tt.TargetUser, Password: tt.TargetPassword}
	answer, err := mutual.answer(append(sent, pair{"CHAP_A", tt.algorithm}))
	if err != nil {
		tt.t.Error(err)
	}
	return answer
}

func (tt *target) negotiate(sent []pair, flags byte) ([]pair, byte) {
	answer := []pair{{"HeaderDigest", "CRC32C"}, {"InitialR2T", "Yes"}, {"MaxRecvDataSegmentLength", "65536"}, {"FirstBurstLength", "8192"}}
	switch {
	case !tt.split:
		return answer, flags
	case tt.pending == nil:
		tt.pending = answer[2:]
		return answer[:2], flags&^transit | unfinished
	case len(tt.pending) > 0:
		answer, tt.pending = append(tt.pending, pair{"X-vendor", "1"}), []pair{}
		return answer, flags &^ transit
	case find(sent, "X-vendor") != "NotUnderstood":
		tt.t.Errorf("got %v", sent)
	}
	return nil, flags
}

func TestLogin(t *testing.T) {
	box := Credentials{User: "box", Password: "secret"}
	both := Credentials{"box", "secret", "nas", "other secret"}
	for name, tc := range map[string]struct {
		target target
		with   Credentials
		err    string
	}{
		"without authentication":       {},
		"in several PDUs":              {target: target{split: true}},
		"CHAP":                         {target: target{Credentials: box, algorithm: chapMD5}, with: box},
		"CHAP with SHA-256":            {target: target{Credentials: box, algorithm: chapSHA256}, with: box},
		"CHAP in both directions":      {target: target{Credentials: both, algorithm: chapMD5}, with: both},
		"wrong password":               {target: target{Credentials: box, algorithm: chapMD5}, with: Credentials{User: "box", Password: "guess"}, err: "refused the user name or password"},
		"impostor":                     {target: target{Credentials: box, algorithm: chapMD5}, with: both, err: "the target does not know"},
		"unknown algorithm":            {target: target{algorithm: "6"}, with: box, err: "CHAP_A=6"},
		"no such target":               {target: target{status: [2]byte{2, 3}}, err: "there is no such target"},
		"unknown status":               {target: target{status: [2]byte{3, 9}}, err: "0x0309"},
		"moved":                        {target: target{status: [2]byte{1, 1}, text: "TargetAddress=192.0.2.1,1\x00"}, err: "moved to 192.0.2.1:3260"},
		"invalid text":                 {target: target{text: "x\x00"}, err: "invalid answer"},
		"more text than a login needs": {target: target{text: strings.Repeat("a=b\x00", maxPairs+1)}, err: "invalid answer"},
	} {
		t.Run(name, func(t *testing.T) {
			tc.target.t = t
			l := &login{target: &Target{Name: "iqn.b", Initiator: "iqn.a", Credentials: tc.with}, exchange: tc.target.exchange}
			err := l.run(t.Context())
			if tc.err != "" {
				if err == nil || !strings.Contains(err.Error(), tc.err) {
					t.Errorf("got error %v, want %s", err, tc.err)
				}
				return
			}
			want := settings{maxSend: 65536, maxBurst: 256 << 10, firstBurst: 8192, initialR2T: true, immediateData: true, headerDigest: true, group: 7, statSN: tc.target.serial}
			if err != nil || l.settings != want {
				t.Errorf("got  %+v, %v\nwant %+v", l.settings, err, want)
			}
		})
	}
}

// TestShortAnswers checks that no answer makes the login crash.
func TestShortAnswers(t *testing.T) {
	full := make([]byte, headerLength)
	full[0], full[7] = loginAnswer, 200
	for length := range headerLength + 1 {
		l := &login{target: &Target{}, exchange: func(context.Context, []byte, []byte) ([]byte, error) { return full[:length], nil }}
		if err := l.run(t.Context()); err == nil {
			t.Errorf("accepted %d bytes", length)
		}
	}
}
