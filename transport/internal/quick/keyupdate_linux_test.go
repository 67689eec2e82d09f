//go:build (amd64 || arm64) && !plainsockets

package quick

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"io"
	"regexp"
	"slices"
	"testing"
)

// A sealer encrypts a client's TLS 1.3 records (RFC 8446), because crypto/tls never begins a key update.
type sealer struct {
	secret []byte
	count  byte // of records with this secret
}

func must[T any](x T, err error) T {
	if err != nil {
		panic(err)
	}
	return x
}

func (s *sealer) expand(label string, size int) []byte {
	label = "tls13 " + label
	info := slices.Concat([]byte{0, byte(size), byte(len(label))}, []byte(label), []byte{0})
	return must(hkdf.Expand(sha256.New, s.secret, string(info), size))
}

const (
	handshakeRecord = 22
	dataRecord      = 23
)

func (s *sealer) seal(kind byte, content []byte) []byte {
	aead, nonce := must(cipher.NewGCM(must(aes.NewCipher(s.expand("key", 16))))), s.expand("iv", 12)
	nonce[len(nonce)-1] ^= s.count
	s.count++
	header := []byte{dataRecord, 3, 3, 0, byte(len(content) + 1 + aead.Overhead())}
	return aead.Seal(slices.Clone(header), nonce, append(content, kind), header)
}

func (s *sealer) data(text string) []byte { return s.seal(dataRecord, []byte(text)) }

// update returns a KeyUpdate that asks the peer for one, too, and moves on to the next secret.
func (s *sealer) update() []byte {
	record := s.seal(handshakeRecord, []byte{24, 0, 0, 1, 1})
	s.secret, s.count = s.expand("traffic upd", sha256.Size), 0
	return record
}

// TestKeyUpdatesInJoinedRecords puts a key update at each place of a read. The reader answers it while it holds its socket.
func TestKeyUpdatesInJoinedRecords(t *testing.T) {
	var secrets bytes.Buffer
	reader, peer, below := tlsPair(t, &secrets)
	if peer.ConnectionState().CipherSuite != tls.TLS_AES_128_GCM_SHA256 {
		t.Skip("this processor has no instructions for AES")
	}
	secret := regexp.MustCompile(`CLIENT_TRAFFIC_SECRET_0 \w+ (\w+)`).FindStringSubmatch(secrets.String())[1]
	s := &sealer{secret: must(hex.DecodeString(secret))}
	exchange := func(want string, records ...[]byte) {
		t.Helper()
		must(below.Write(slices.Concat(records...)))
		p := make([]byte, 100)
		if n, err := reader.Read(p); string(p[:n]) != want || err != nil {
			t.Fatalf("Read() = %q, %v, want %q", p[:n], err, want)
		}
		// The peer can decrypt the reply only if it has got the reader's key updates first.
		must(io.WriteString(reader, want))
		if n, err := peer.Read(p); string(p[:n]) != want || err != nil {
			t.Fatalf("the peer has read %q, %v, want %q", p[:n], err, want)
		}
	}
	exchange("ab", s.data("a"), s.update(), s.data("b"))
	exchange("cd", s.update(), s.data("c"), s.update(), s.update(), s.data("d"))
	exchange("e", s.data("e"), s.update())
	below.isOn = true // The update lacks its last byte.
	exchange("f", s.data("f"), s.update())
	below.isOn = false
	exchange("gh", s.data("g"), s.data("h"))
}
