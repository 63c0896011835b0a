package encryption

import (
	"crypto/cipher"
	"encoding/binary"
	"errors"
	"fmt"
	"unsafe"
)

// An encrypted value consists of a zero byte (neither protobuf nor JSON starts with one), the
// format version, the ID of the data key (4 bytes, big endian), the nonce (12 bytes) and the
// AES-GCM ciphertext. The object's key in the store is the additional authenticated data.
const (
	valueVersion = 1
	headerSize   = 2 + 4
	overhead     = headerSize + 12 + 16
)

// errUnknownKey is returned for a value whose data key this server does not have.
var errUnknownKey = errors.New("it is encrypted with an unknown key")

// encrypted reports whether the value of a key in the store is encrypted. The servers' own records can begin with any byte.
func encrypted(key string, value []byte) bool {
	return len(value) > 0 && value[0] == 0 && !isRecord(key)
}

// keyOf returns the ID of the data key that encrypted a value, 0 if it is not encrypted.
func keyOf(key string, value []byte) uint32 {
	if !encrypted(key, value) || len(value) < headerSize {
		return 0
	}
	return binary.BigEndian.Uint32(value[2:])
}

func sealValue(id uint32, aead cipher.AEAD, key string, value []byte) []byte {
	out := make([]byte, 0, len(value)+overhead)
	out = append(out, 0, valueVersion)
	out = binary.BigEndian.AppendUint32(out, id)
	return aead.Seal(out, nil, value, additional(key))
}

func openValue(aead cipher.AEAD, key string, value []byte) ([]byte, error) {
	if len(value) < overhead || value[1] != valueVersion {
		return nil, fmt.Errorf("%s is damaged, or was written by a newer skiff", key)
	}
	plain, err := aead.Open(make([]byte, 0, len(value)-overhead), nil, value[headerSize:], additional(key))
	if err != nil {
		return nil, fmt.Errorf("%s is damaged, it does not match its name and key: %w", key, err)
	}
	return plain, nil
}

// additional returns the bytes of key without copying. They must not be modified.
func additional(key string) []byte { return unsafe.Slice(unsafe.StringData(key), len(key)) }
