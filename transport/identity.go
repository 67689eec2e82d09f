package transport

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"math/big"
	"time"
)

// An Identity is a vat's Ed25519 key pair. It is immutable and safe for concurrent use.
type Identity struct {
	key  ed25519.PrivateKey
	id   VatID
	cert tls.Certificate
}

// NewIdentity generates an identity whose key is lost when the process exits. LoadIdentity keeps the key in a file.
func NewIdentity() (*Identity, error) { return newIdentity(newKey()) }

func newKey() ed25519.PrivateKey {
	seed := make([]byte, ed25519.SeedSize)
	rand.Read(seed) // never fails
	return ed25519.NewKeyFromSeed(seed)
}

// newIdentity signs a certificate with the key, for TLS. Peers only check the key. The rest never
// changes, so peers that log certificates see the same one each time.
func newIdentity(key ed25519.PrivateKey) (*Identity, error) {
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1),
		Subject:      pkix.Name{CommonName: "vatwork"},
		NotBefore:    time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC),
		NotAfter:     time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC), // RFC 5280: no end
		KeyUsage:     x509.KeyUsageDigitalSignature,
		ExtKeyUsage:  []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, fmt.Errorf("transport: making a certificate: %w", err)
	}
	cert := tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
	return &Identity{key: key, id: KeyVatID(key.Public().(ed25519.PublicKey)), cert: cert}, nil
}

// ID returns the VatID, which is the public half of the key.
func (i *Identity) ID() VatID { return i.id }

// Sign signs message, which must begin with a domain separation label so that the signature has no other use. TLS signs
// with the same key; its messages begin with 64 spaces.
func (i *Identity) Sign(message []byte) []byte {
	return ed25519.Sign(i.key, message)
}
