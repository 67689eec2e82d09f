package cluster

import (
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/vatwork/vatwork/internal/sim"
)

// seal encrypts a message as a member of the test cluster does.
func seal(version byte, plain, authenticated []byte) []byte {
	block, _ := aes.NewCipher(testKeys[0])
	gcm, _ := cipher.NewGCM(block)
	nonce := make([]byte, gcm.NonceSize())
	return gcm.Seal(append([]byte{version}, nonce...), nonce, plain, authenticated)
}

func labeled(body []byte) []byte {
	b, _ := memberlist.AddLabelHeaderToPacket(body, gossipLabel)
	return b
}

func sealedPacket(version byte, plain []byte) []byte {
	return labeled(seal(version, plain, []byte(gossipLabel)))
}

// sealedStream returns a stream's message, without the label header.
func sealedStream(version byte, plain []byte) []byte {
	header := binary.BigEndian.AppendUint32([]byte{encryptedType}, uint32(len(seal(version, plain, nil))))
	return slices.Concat(header, seal(version, plain, slices.Concat(header, []byte(gossipLabel))))
}

// stranger is a socket without a gossip key, on a simulated network with one node.
type stranger struct {
	carrier
	at   netip.AddrPort
	node *testNode
}

// withStranger runs f in fake time, and then checks that a new member can still join the node.
func withStranger(t *testing.T, isOpen bool, f func(t *testing.T, s stranger)) {
	sim.Run(t, 1, func(t *testing.T, _ *sim.World) {
		config := func(name string) Config {
			cfg := configOf(name)
			cfg.Timing.StreamTimeout = fast.ProbeInterval // Gossip goes on while the node waits, which slows fuzzing down.
			if cfg.Open = isOpen; isOpen {
				cfg.Keys = nil
			}
			return cfg
		}
		cfg := config("alice")
		s := stranger{node: start(t, cfg)}
		var err error
		if s.carrier, s.at, err = s.node.cfg.open(netip.MustParseAddrPort("127.0.0.1:0")); err != nil {
			t.Fatal(err)
		}
		f(t, s)
		if err := s.Shutdown(); err != nil {
			t.Fatal(err)
		}
		if !isOpen && len(s.node.Members()) != 1 {
			t.Errorf("a stranger has changed the members: %+v", s.node.Members())
		}
		cfg = config("bob")
		cfg.Join = []string{s.node.GossipAddr()}
		start(t, cfg).waits(s.node.id)
	})
}

func (s stranger) sendPacket(b []byte) {
	_, _ = s.WriteTo(b, s.node.GossipAddr())
	time.Sleep(time.Millisecond) // until it has arrived
}

// converse writes b to conn, and reads until the node closes it.
func converse(conn net.Conn, b []byte) {
	go func() { _, _ = conn.Write(b) }()
	_, _ = io.Copy(io.Discard, conn)
	conn.Close()
}

func (s stranger) sendStream(t *testing.T, b []byte) {
	conn, err := s.dial(context.Background(), "tcp", s.node.GossipAddr())
	if err != nil {
		t.Fatal(err)
	}
	converse(conn, b)
}

// reply lets the node dial the stranger, and answers with b. It returns the node's error.
func (s stranger) reply(b []byte) error {
	go func() { converse(<-s.StreamCh(), b) }()
	return s.node.exchange(s.at.String())
}

// A genuine message whose version was changed to 0 makes memberlist panic, if its last byte is more than its length.
func TestChangedEncryptionVersion(t *testing.T) {
	plain := bytes.Repeat([]byte{0xff}, 32)
	for name, send := range map[string]func(*testing.T, stranger){
		"packet": func(_ *testing.T, s stranger) { s.sendPacket(sealedPacket(0, plain)) },
		"stream": func(t *testing.T, s stranger) { s.sendStream(t, labeled(sealedStream(0, plain))) },
		"reply": func(t *testing.T, s stranger) {
			err := s.reply(sealedStream(0, plain))
			if err == nil || !strings.Contains(err.Error(), errEncryptionVersion.Error()) {
				t.Errorf("got %v, want %v", err, errEncryptionVersion)
			}
		},
	} {
		t.Run(name, func(t *testing.T) { withStranger(t, false, send) })
	}
}

type readerConn struct {
	net.Conn
	r io.Reader
}

func (c readerConn) Read(b []byte) (int, error) { return c.r.Read(b) }

func TestVersionCheckedAcrossReads(t *testing.T) {
	longest, _ := memberlist.AddLabelHeaderToPacket(nil, string(make([]byte, memberlist.LabelMaxSize)))
	for _, label := range [][]byte{nil, labeled(nil), longest} {
		for version, want := range []error{errEncryptionVersion, nil, errEncryptionVersion} {
			stream := slices.Concat(label, sealedStream(byte(version), []byte("state")))
			got, err := io.ReadAll(&versionConn{Conn: readerConn{r: iotest.OneByteReader(bytes.NewReader(stream))}})
			if err != want || want == nil && !bytes.Equal(got, stream) {
				t.Errorf("label of %d bytes, version %d: read %d bytes, %v, want %v", len(label), version, len(got), err, want)
			}
		}
	}
}

// gossipSeeds are unencrypted messages of memberlist, in MessagePack: a ping, a compound message, an alive message,
// an error, a state, and a message for the node itself.
var gossipSeeds = []string{
	"\x00\x82\xa5SeqNo\x01\xa4Node\xa5alice",
	"\x07\x01\x00\x09\x00\x81\xa5SeqNo\x01",
	"\x04\x86\xabIncarnation\x01\xa4Node\xa1m\xa4Addr\xa4\x7f\x00\x00\x01\xa4Port\x07\xa4Meta\xa1x\xa3Vsn\xa6\x01\x05\x02\x00\x00\x00",
	"\x0d\x81\xa5Error\xb4some text that is \xc3\xbf",
	"\x06\x83\xa5Nodes\x01\xacUserStateLen\x01\xa4Join\xc3" +
		"\x84\xa4Name\xa1m\xa4Addr\xa4\x7f\x00\x00\x01\xa4Meta\xa1x\xa3Vsn\xa6\x01\x05\x02\x00\x00\x00x",
	"\x08\x81\xaaUserMsgLen\x01x",
}

// FuzzGossipStranger sends bytes to a node as a packet, as a stream, and as the reply on a stream that the node has
// dialed. The seeds are genuine messages, such as a stranger can record and alter.
func FuzzGossipStranger(f *testing.F) {
	for _, seed := range gossipSeeds {
		f.Add(labeled([]byte(seed)))
		f.Add(sealedPacket(encryptionVersion, []byte(seed)))
		f.Add(sealedStream(encryptionVersion, []byte(seed)))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		withStranger(t, false, func(t *testing.T, s stranger) {
			s.sendPacket(b)
			s.sendStream(t, b)
			s.sendStream(t, labeled(b))
			_ = s.reply(b)
		})
	})
}

// FuzzGossipOpen does the same with a node that has no keys, so that memberlist decodes what anybody sends.
func FuzzGossipOpen(f *testing.F) {
	for _, seed := range gossipSeeds {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		withStranger(t, true, func(t *testing.T, s stranger) {
			s.sendPacket(labeled(b))
			s.sendStream(t, labeled(b))
			_ = s.reply(b)
			time.Sleep(fast.ProbeInterval)
		})
	})
}
