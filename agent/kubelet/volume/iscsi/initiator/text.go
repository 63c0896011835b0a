package initiator

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
)

// pair is a key with its value in a login PDU (RFC 7143, chapter 6).
type pair struct{ key, value string }

// maxPairs limits how many keys a target may send.
const maxPairs = 128

func encode(pairs []pair) []byte {
	var b bytes.Buffer
	for _, p := range pairs {
		b.WriteString(p.key + "=" + p.value + "\x00")
	}
	return b.Bytes()
}

func decode(data []byte) ([]pair, error) {
	var pairs []pair
	for text := range strings.SplitSeq(string(data), "\x00") {
		if text == "" {
			continue // also the padding
		}
		key, value, ok := strings.Cut(text, "=")
		if !ok || len(pairs) == maxPairs {
			return nil, errors.New("the target sent an invalid answer")
		}
		pairs = append(pairs, pair{key, value})
	}
	return pairs, nil
}

// find returns the value of a key, "" if it is missing.
func find(pairs []pair, key string) string {
	for _, p := range pairs {
		if p.key == key {
			return p.value
		}
	}
	return ""
}

// maxBinary limits a binary value, in bytes (RFC 7143, 12.1.3).
const maxBinary = 1024

// decodeBinary decodes a value in hexadecimal or Base64.
func decodeBinary(value string) ([]byte, error) {
	if len(value) < 3 || len(value) > 2*maxBinary+2 {
		return nil, fmt.Errorf("invalid binary value of %d characters", len(value))
	}
	switch prefix, digits := strings.ToLower(value[:2]), value[2:]; prefix {
	case "0x":
		if len(digits)%2 == 1 {
			digits = "0" + digits
		}
		return hex.DecodeString(digits)
	case "0b":
		return base64.StdEncoding.DecodeString(digits)
	}
	return nil, errors.New("invalid binary value")
}

func encodeBinary(b []byte) string { return "0x" + hex.EncodeToString(b) }
