package vatwork

//lint:file-ignore SA1019 These names are deprecated only for other modules.

import (
	"context"
	"net"

	"github.com/vatwork/vatwork/internal/control"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/names"
)

// A localNode is a node on this machine, which the client reaches through the socket in its data folder.
type localNode struct {
	folder   string            // absolute
	metadata map[string]string // of all calls
}

func (n localNode) connect(v *vat.Vat) (names.Directory, control.Control, error) {
	conn, err := control.Connect(context.Background(), n.folder) // A socket accepts or refuses at once.
	if err != nil {
		return names.Directory{}, control.Control{}, err
	}
	c, err := v.AttachTwoParty(nodeConn{conn})
	if err != nil {
		return names.Directory{}, control.Control{}, err
	}
	node := vat.FromClient[control.Control](v, c)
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

// A nodeConn tells a vat that its two-party peer is a node, which understands one-way messages.
type nodeConn struct{ net.Conn }

func (c nodeConn) Node() net.Conn { return c.Conn }

func (n localNode) String() string { return "the node of " + n.folder }

// directoryOf returns the directory of the node, after it has set the metadata of all later calls. The caller must release it.
func (n localNode) directoryOf(v *vat.Vat, node control.Control) (names.Directory, error) {
	var pairs []string
	for key, value := range n.metadata {
		pairs = append(pairs, key, value)
	}
	if len(pairs) > 0 {
		if err := node.SetMetadata(context.Background(), pairs); err != nil {
			return names.Directory{}, err
		}
	}
	found, wait := node.Directory(context.Background(), "")
	defer found.Release()
	_, err := wait()
	return names.Directory(vat.ToClient(v, found)), err
}
