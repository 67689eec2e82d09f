package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/vatwork/vatwork/cluster"
	"github.com/vatwork/vatwork/internal/base/osutil"
	"github.com/vatwork/vatwork/internal/base/osutil/strict"
	"github.com/vatwork/vatwork/internal/base/osutil/textfile"
	"github.com/vatwork/vatwork/internal/node/setting"
	"github.com/vatwork/vatwork/transport"
)

// maxBytes is the size of the largest file that a node reads.
const maxBytes = 1 << 20

// Access says which files decide who may join the cluster of a node, and who may connect to the node.
type Access struct {
	GossipKey string // path of the gossip keys; "" for the key that the nodes of this user share
	Allow     string // path of the list of allowed vats, or ""
	IsOpen    bool   // any vat may connect, and the node needs no gossip key
	IsLoose   bool   // other users may have access to the files
}

// Lists are the contents of the files. A node reads them again while it runs.
type Lists struct {
	GossipKeys [][]byte // nil if Access.GossipKey is ""
	Allowed    []transport.VatID
}

// Read reads and checks all files that a names.
func (a Access) Read() (lists Lists, err error) {
	err = setting.Join(setting.CheckModes("{GossipKey}", a.GossipKey, a.IsLoose), setting.CheckModes("{Allow}", a.Allow, a.IsLoose))
	if err != nil {
		return Lists{}, err
	}
	if a.GossipKey != "" {
		if lists.GossipKeys, err = a.readKeys(a.GossipKey, cluster.LoadKeys); err != nil {
			return Lists{}, err
		}
	} else if path, err := cluster.UserKeyFile(); err == nil && !a.IsOpen {
		strict.ReclaimFolder(filepath.Dir(path), filepath.Base(path))
		// A user who can write to the folder of the key could replace it.
		if err := setting.CheckModes("the gossip key of this user", filepath.Dir(path), a.IsLoose); err != nil {
			return Lists{}, err
		}
	}
	if a.Allow != "" {
		if lists.Allowed, err = readAllowed(a.Allow); err != nil {
			return Lists{}, setting.Errorf("{Allow}: %w", err)
		}
	}
	return lists, nil
}

// readKeys reads the gossip keys in the file at path with load. Some volumes give all files the same mode, so IsLoose
// also accepts a file that other users can access.
func (a Access) readKeys(path string, load func(string) ([][]byte, error)) ([][]byte, error) {
	keys, strictly := load(path)
	if strictly == nil {
		return keys, nil
	}
	raw, err := osutil.ReadSmall(path, maxBytes)
	if err == nil {
		keys, err = cluster.ParseKeys(raw)
	}
	refused, isSetting := errors.AsType[*cluster.ConfigError](strictly)
	switch {
	case err != nil || !isSetting: // The modes are not the only problem.
		return nil, setting.FromCluster(strictly)
	case a.IsLoose:
		return keys, nil
	}
	return nil, setting.Errorf("{GossipKey}: %w ({LooseModes} skips this check)", setting.Advice{Of: refused})
}

// Keys returns the gossip keys of a node: those of lists, none if the node is open, or else those that the nodes of this user share.
func (a Access) Keys(lists Lists) ([][]byte, error) {
	if len(lists.GossipKeys) > 0 || a.IsOpen {
		return lists.GossipKeys, nil
	}
	path, err := cluster.UserKeyFile()
	if err != nil {
		return nil, setting.FromCluster(err)
	}
	return a.readKeys(path, func(string) ([][]byte, error) { return cluster.UserKeys() })
}

// KeysToCheck is like Keys, for cluster.Check. It doesn't create the keys of this user, but returns others if there are none.
func (a Access) KeysToCheck(lists Lists) ([][]byte, error) {
	if path, err := cluster.UserKeyFile(); err == nil && a.GossipKey == "" && !a.IsOpen {
		if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
			return [][]byte{make([]byte, 32)}, checkWritable("{GossipKey} is missing, and", filepath.Dir(path), a.IsLoose)
		}
	}
	return a.Keys(lists)
}

// readAllowed reads a file with a vat id on each line. It skips empty lines, and comments that
// begin with #.
func readAllowed(path string) ([]transport.VatID, error) {
	list, err := textfile.Read(path, maxBytes)
	if err != nil {
		return nil, err
	}
	var ids []transport.VatID
	for i, line := range strings.Split(string(list), "\n") {
		line, _, _ = strings.Cut(line, "#")
		if line = strings.TrimSpace(line); line == "" {
			continue
		}
		id, err := transport.ParseVatID(line)
		if err != nil || id.IsPlain() {
			return nil, fmt.Errorf(`%s, line %d: %.100q is no vat id: want "ed25519:" and 64 hex digits, as vatnode id prints it`, path, i+1, line)
		}
		ids = append(ids, id)
	}
	return ids, nil
}
