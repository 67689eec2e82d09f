package cluster

import (
	"context"
	"errors"
	"log/slog"
	"net"

	"github.com/hashicorp/memberlist"
)

// memberlist does not authenticate the version byte of an encrypted message. For version 0 it strips padding without
// checking its length, and panics on a genuine message whose version was changed. Anybody can get such a message,
// because memberlist answers a malformed stream with an encrypted error. Nodes only send version 1, so they drop all
// other versions before memberlist sees them: in packets, in incoming streams, and in replies on streams they dialed.
const (
	encryptionVersion = 1

	labelType     = 244 // memberlist's hasLabelMsg, followed by the label's length and the label
	encryptedType = 10  // memberlist's encryptMsg, followed by a length of four bytes and the version
)

var errEncryptionVersion = errors.New("the encryption is not of version 1")

// filterPackets forwards the packets that are safe to decrypt, until ctx is done.
func filterPackets(ctx context.Context, from <-chan *memberlist.Packet, to chan<- *memberlist.Packet, logger *slog.Logger) {
	for {
		var p *memberlist.Packet
		select {
		case p = <-from:
		case <-ctx.Done():
			return
		}
		// memberlist rejects and logs a packet with a malformed label itself.
		body, _, err := memberlist.RemoveLabelHeaderFromPacket(p.Buf)
		if err == nil && len(body) > 0 && body[0] != encryptionVersion {
			logger.Warn("cluster: gossip packet dropped: does its sender have no gossip key?",
				"from", p.From.String(), "err", errEncryptionVersion)
			continue
		}
		select {
		case to <- p:
		case <-ctx.Done():
			return
		}
	}
}

// versionConn is a gossip stream whose reads fail if its message is encrypted with another version. A stream carries
// one message in each direction.
type versionConn struct {
	net.Conn
	header  []byte // the bytes read so far, until checked is set
	checked bool
	err     error
}

// maxStreamHeader is the size of the longest label header, followed by a message's type, length and version.
const maxStreamHeader = 2 + memberlist.LabelMaxSize + 6

func (c *versionConn) Read(b []byte) (int, error) {
	if c.err != nil {
		return 0, c.err
	}
	n, err := c.Conn.Read(b)
	if !c.checked {
		c.header = append(c.header, b[:min(n, maxStreamHeader-len(c.header))]...)
		if c.checked, c.err = checkStreamHeader(c.header); c.err != nil {
			return 0, c.err
		}
	}
	return n, err
}

// checkStreamHeader checks the first bytes of a stream. It returns false if it needs more of them.
func checkStreamHeader(b []byte) (checked bool, err error) {
	if len(b) > 0 && b[0] == labelType {
		if len(b) < 2 {
			return false, nil
		}
		b = b[min(len(b), 2+int(b[1])):]
	}
	switch {
	case len(b) > 0 && b[0] != encryptedType:
		return true, nil
	case len(b) < 6:
		return false, nil
	case b[5] != encryptionVersion:
		return true, errEncryptionVersion
	}
	return true, nil
}
