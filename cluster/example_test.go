package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"

	"github.com/vatwork/vatwork/cluster"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

type greeter struct{}

func (greeter) Greet(_ context.Context, name string) (string, error) {
	return "Hello, " + name + "!", nil
}

// A node is a vat that is a member of a cluster.
type node struct {
	vat    *vat.Vat
	member *cluster.Node
}

// startNode starts a node. join has the gossip address of any member of the cluster, and is empty for
// the first node. startNode creates keyFile if it does not exist. offer may be nil.
func startNode(ctx context.Context, name, keyFile string, offer ref.Object, join ...string) (*node, error) {
	key, err := transport.LoadIdentity(keyFile)
	if err != nil {
		return nil, err
	}
	members := cluster.NewAdmission() // only members may connect
	network, err := transport.ListenTLS("127.0.0.1:0", key, transport.Config{Name: name, Admit: members.Admit})
	if err != nil {
		return nil, err
	}
	n, started := &node{}, make(chan struct{})
	defer close(started)
	n.member, err = cluster.Start(ctx, cluster.Config{
		ID: key.ID(), Name: name, Addresses: network.Addrs(), Join: join, Sign: key.Sign, Admission: members,
		// Calls to a failed member end with an error, unless it answers a last probe.
		OnFailed: func(id transport.VatID, reason string) {
			if <-started; n.vat != nil {
				n.vat.Suspect(id, reason)
			}
		},
	})
	if err != nil {
		return nil, errors.Join(err, network.Close())
	}
	n.vat, err = vat.New(vat.Config{Network: network, Directory: n.member, Offer: offer})
	if err != nil {
		return nil, errors.Join(err, n.member.Close(), network.Close())
	}
	return n, nil
}

// close closes the vat, and leaves the cluster.
func (n *node) close() error { return errors.Join(n.vat.Close(), n.member.Close()) }

// Two nodes are assembled from their parts, which vatwork.Start otherwise does. Each has its own key. They find each other through gossip,
// and connect with TLS 1.3. Here both run in one process, but they could run on two machines.
func ExampleStart() {
	ctx := context.Background()
	folder, err := os.MkdirTemp("", "nodes")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(folder)
	server, err := startNode(ctx, "server", filepath.Join(folder, "server.pem"), greeting.NewGreeter(greeter{}))
	if err != nil {
		log.Fatal(err)
	}
	defer server.close()
	client, err := startNode(ctx, "client", filepath.Join(folder, "client.pem"), nil, server.member.GossipAddr())
	if err != nil {
		log.Fatal(err)
	}
	defer client.close()

	id, ok := client.member.Lookup("server")
	if !ok {
		log.Fatal("no member is named server")
	}
	remote := vat.Bootstrap[greeting.Greeter](ctx, client.vat, id) // the directory has its address
	fmt.Println(remote.Greet(ctx, "world"))
	// Output: Hello, world! <nil>
}
