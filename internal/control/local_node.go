package control

import (
	"context"
	"net"

	"github.com/vatwork/vatwork/internal/core/metadata"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/names"
)

// A LocalNode is a node on this machine, which a client reaches through the socket in its data folder.
type LocalNode struct {
	Folder   string            // absolute
	Metadata map[string]string // of all calls
}

// Connect returns the node's directory and its control interface. It does not wait for the node.
func (n LocalNode) Connect(v *vat.Vat) (names.Directory, Control, error) {
	conn, err := Connect(context.Background(), n.Folder) // A socket accepts or refuses at once.
	if err != nil {
		return names.Directory{}, Control{}, err
	}
	c, err := v.AttachTwoParty(nodeConn{conn})
	if err != nil {
		return names.Directory{}, Control{}, err
	}
	node := vat.FromClient[Control](v, c)
	directory, promise := vat.NewPromise[names.Directory](v)
	go func() { // The node may not be ready yet.
		found, err := n.directoryOf(v, node)
		if err != nil {
			promise.Reject(err)
			return
		}
		promise.Fulfill(found)
	}()
	return directory, node, nil
}

// A Proxied is a vatwork.Finder whose calls all go through a node's control socket.
type Proxied interface{ Control() Control }

// A nodeConn tells a vat that its two-party peer is a node, which understands one-way messages.
type nodeConn struct{ net.Conn }

func (c nodeConn) Node() net.Conn { return c.Conn }

// A NodeListener tells a vat that it serves a node's control socket, whose two-party peers are vats.
type NodeListener struct{ net.Listener }

// IsControlSocket marks the type.
func (NodeListener) IsControlSocket() {}

func (n LocalNode) String() string { return "the node of " + n.Folder }

// directoryOf returns the directory of the node, after it has set the metadata of all later calls. The caller must release it.
func (n LocalNode) directoryOf(v *vat.Vat, node Control) (names.Directory, error) {
	if pairs := metadata.Pairs(n.Metadata); len(pairs) > 0 {
		if err := node.SetMetadata(context.Background(), pairs); err != nil {
			return names.Directory{}, err
		}
	}
	found, wait := node.Directory(context.Background(), "")
	defer found.Release()
	_, err := wait()
	return names.Directory(vat.ToClient(v, found)), err
}
