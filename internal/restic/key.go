package restic

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"errors"
	"slices"

	"golang.org/x/crypto/poly1305" //lint:ignore SA1019 The format uses Poly1305-AES.
)

// ErrDamaged means that something in a repository is missing, or is not what was written.
var ErrDamaged = errors.New("the repository is damaged")

const (
	// KeySize is the number of bytes that KeyFrom needs.
	KeySize = 64
	// overhead is what encryption adds: a nonce before the data, and a tag after it.
	nonceSize, overhead = aes.BlockSize, aes.BlockSize + poly1305.TagSize
)

// Key encrypts with AES-256-CTR, and authenticates with Poly1305-AES.
type Key struct {
	MAC struct {
		K []byte `json:"k"`
		R []byte `json:"r"`
	} `json:"mac"`
	Encrypt []byte `json:"encrypt"`
}

// KeyFrom returns the key for KeySize secret bytes.
func KeyFrom(secret []byte) (k Key) {
	k.Encrypt, k.MAC.K, k.MAC.R = secret[:32], secret[32:48], secret[48:KeySize]
	return k
}

func (k Key) valid() bool { return len(k.Encrypt) == 32 && len(k.MAC.K) == 16 && len(k.MAC.R) == 16 }

func (k Key) ciphers(nonce []byte) (cipher.Stream, *[32]byte) {
	content, _ := aes.NewCipher(k.Encrypt) // the sizes are valid
	mac, _ := aes.NewCipher(k.MAC.K)
	var once [32]byte
	copy(once[:], k.MAC.R)
	mac.Encrypt(once[16:], nonce)
	return cipher.NewCTR(content, nonce), &once
}

// Seal appends the encryption of plain to dst.
func (k Key) Seal(dst, plain []byte) []byte {
	start := len(dst)
	dst = slices.Grow(dst, len(plain)+overhead)[:start+len(plain)+overhead]
	nonce, text := dst[start:][:nonceSize], dst[start+nonceSize:][:len(plain)]
	rand.Read(nonce)
	stream, once := k.ciphers(nonce)
	stream.XORKeyStream(text, plain)
	poly1305.Sum((*[16]byte)(dst[len(dst)-poly1305.TagSize:]), text, once)
	return dst
}

// Open decrypts in place what Seal has returned. The error is ErrDamaged, also for another key.
func (k Key) Open(sealed []byte) ([]byte, error) {
	if len(sealed) < overhead || !k.valid() {
		return nil, ErrDamaged
	}
	text := sealed[nonceSize:][:len(sealed)-overhead]
	stream, once := k.ciphers(sealed[:nonceSize])
	if !poly1305.Verify((*[16]byte)(sealed[len(sealed)-poly1305.TagSize:]), text, once) {
		return nil, ErrDamaged
	}
	stream.XORKeyStream(text, text)
	return text, nil
}
