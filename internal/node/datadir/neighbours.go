package datadir

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/vatwork/vatwork/cluster"
	"github.com/vatwork/vatwork/internal/base/osutil"
	"github.com/vatwork/vatwork/internal/base/osutil/strict"
	"github.com/vatwork/vatwork/transport"
)

// Neighbours are the other nodes of this user on this machine. Each node has a file with its gossip
// address, in a folder beside the gossip key that they share. A node locks its file until its
// process ends, so a file without a lock is a leftover.
type Neighbours struct {
	Addresses []string // gossip addresses of the other nodes
	Unread    error    // says which files cannot be read, such as those of another user; may be nil

	folder string
	own    string   // path of this node's file
	lock   *os.File // locked while a node looks for the others and enters its own address
	entry  *os.File // this node's file, locked; nil before Enter
}

// maxNeighbours is how many addresses a node tries. One that answers is enough.
const maxNeighbours = 16

// FindNeighbours finds the other nodes of this user and cluster on this machine. If another node is doing the same, it
// waits until that node calls Unlock. So if two nodes start at the same time, the second one finds the
// first.
func FindNeighbours(ctx context.Context, ofCluster string, id transport.VatID) (_ *Neighbours, err error) {
	key, err := cluster.UserKeyFile()
	if err != nil {
		return nil, err
	}
	machine, err := os.Hostname() // several may share the home folder
	if err != nil {
		return nil, err
	}
	folder := filepath.Dir(key)
	if ofCluster != "" {
		folder = filepath.Join(folder, "clusters", ofCluster)
	}
	n := &Neighbours{folder: filepath.Join(folder, "nodes", machine)}
	n.own = filepath.Join(n.folder, strings.TrimPrefix(string(id), "ed25519:"))
	if err := os.MkdirAll(n.folder, 0o700); err != nil {
		return nil, err
	}
	if n.lock, err = lockFile(ctx, filepath.Join(n.folder, "lock")); err != nil {
		return nil, err
	}
	if err := n.read(); err != nil {
		n.Unlock()
		return nil, err
	}
	return n, nil
}

// lockFile locks the file at path, and creates it if necessary. It waits until no other process has
// the lock.
func lockFile(ctx context.Context, path string) (*os.File, error) {
	f, err := osutil.OpenRegular(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	strict.Reclaim(f)
	for {
		err := osutil.TryLock(f)
		if err == nil {
			return f, nil
		}
		if errors.Is(err, osutil.ErrLocked) {
			select {
			case <-time.After(5 * time.Millisecond):
				continue
			case <-ctx.Done():
				err = context.Cause(ctx)
			}
		}
		return nil, errors.Join(err, f.Close())
	}
}

// read reads the addresses of the other nodes, and removes leftover files. It skips files that it
// cannot read.
func (n *Neighbours) read() error {
	entries, err := os.ReadDir(n.folder)
	if err != nil {
		return err
	}
	for _, e := range entries {
		path := filepath.Join(n.folder, e.Name())
		if path == n.lock.Name() || path == n.own || len(n.Addresses) == maxNeighbours {
			continue
		}
		address, err := readNeighbour(path)
		n.Unread = errors.Join(n.Unread, err)
		if address != "" {
			n.Addresses = append(n.Addresses, address)
		}
	}
	return nil
}

// readNeighbour returns the address in the file of a node. If the file is a leftover, it removes
// the file and returns "". It also returns "" if the node had no space on the disk for its address.
func readNeighbour(path string) (string, error) {
	f, err := osutil.OpenRegular(path, os.O_RDONLY, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	defer f.Close()
	if osutil.TryLock(f) == nil {
		return "", errors.Join(f.Close(), os.Remove(path)) // Windows removes no open file.
	}
	address := make([]byte, 64) // longer than any
	size, err := f.Read(address)
	if err != nil && err != io.EOF {
		return "", err
	}
	return string(address[:size]), nil
}

// Enter lets other nodes find this one by its gossip address.
func (n *Neighbours) Enter(address string) error {
	f, err := osutil.OpenRegular(n.own, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	if err := osutil.TryLock(f); err != nil { // The file belongs to a running node with the same key.
		return errors.Join(err, f.Close())
	}
	n.entry = f
	if err := f.Truncate(0); err != nil {
		return err
	}
	_, err = f.WriteString(address)
	return err
}

// Unlock lets other nodes look for their neighbours.
func (n *Neighbours) Unlock() { _ = n.lock.Close() } // Nothing was written.

// Leave removes the file of this node. Windows keeps the file if another node is reading it: then it is a leftover.
func (n *Neighbours) Leave() error {
	if n.entry == nil {
		return nil
	}
	err := n.entry.Close()
	n.entry = nil
	_ = os.Remove(n.own)
	return err
}
