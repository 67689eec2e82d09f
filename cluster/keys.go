package cluster

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/hashicorp/memberlist"

	"github.com/vatwork/vatwork/internal/base/osutil"
	"github.com/vatwork/vatwork/internal/base/osutil/strict"
	"github.com/vatwork/vatwork/internal/base/osutil/textfile"
)

// Bounds of keys.
const (
	maxKeys    = 8
	maxKeyFile = 4 << 10
)

// LoadKeys reads gossip keys from a file that must be readable only by its owner. Each line holds a base64 key, and the
// first one encrypts. Empty lines and lines that begin with # are skipped. Its errors are *ConfigError.
func LoadKeys(path string) ([][]byte, error) { return loadKeys(path, func(*os.File) {}) }

// loadKeys calls prepare before it checks who may read the file.
func loadKeys(path string, prepare func(*os.File)) (keys [][]byte, err error) {
	defer func() {
		if e, ok := errors.AsType[*ConfigError](err); ok {
			err = errors.New(e.Advice)
		}
		if err != nil {
			err = &ConfigError{"Keys", fmt.Sprintf("key file %s: %v", path, err)}
		}
	}()
	f, err := osutil.OpenRegular(path, os.O_RDONLY, 0)
	if err != nil {
		return nil, fmt.Errorf("%w: %s", err, howToMakeKeys(path))
	}
	defer f.Close()
	prepare(f)
	info, err := f.Stat()
	if err == nil {
		err = strict.CheckSecret(path, info)
	}
	if err != nil {
		return nil, err
	}
	file, err := io.ReadAll(io.LimitReader(f, maxKeyFile+1))
	if err != nil {
		return nil, err
	}
	return ParseKeys(file)
}

func howToMakeKeys(path string) string {
	if runtime.GOOS == "windows" {
		return "make one of 32 random bytes in base64, or copy that of another node"
	}
	return fmt.Sprintf("make one by: (umask 077; head -c 32 /dev/urandom | base64 > %s)", path)
}

// ParseKeys is like [LoadKeys], but takes the file's contents. Its errors are *ConfigError.
func ParseKeys(file []byte) ([][]byte, error) {
	bad := func(format string, args ...any) ([][]byte, error) {
		return nil, &ConfigError{"Keys", fmt.Sprintf(format, args...)}
	}
	if len(file) > maxKeyFile {
		return bad("want at most %d bytes", maxKeyFile)
	}
	file, err := textfile.Decode(file)
	if err != nil {
		return bad("%v", err)
	}
	var keys [][]byte
	for i, line := range strings.Split(string(file), "\n") {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		key, err := base64.StdEncoding.DecodeString(line)
		if err != nil { // err could quote a part of the key
			return bad("line %d is not base64", i+1)
		}
		keys = append(keys, key)
	}
	if err := checkKeys(keys); err != nil {
		return bad("%v", err)
	}
	if len(keys) == 0 {
		return bad("it has no key")
	}
	return keys, nil
}

func checkKeys(keys [][]byte) error {
	if len(keys) > maxKeys {
		return fmt.Errorf("%d keys, at most %d are allowed", len(keys), maxKeys)
	}
	for i, key := range keys {
		if memberlist.ValidateKey(key) != nil {
			return fmt.Errorf("key %d has %d bytes: use 16, 24 or 32 random ones", i+1, len(key))
		}
		if hasKey(keys[:i], key) {
			return fmt.Errorf("key %d appears twice", i+1)
		}
	}
	return nil
}

func hasKey(keys [][]byte, key []byte) bool {
	return slices.ContainsFunc(keys, func(other []byte) bool { return bytes.Equal(key, other) })
}

// SetKeys replaces a running node's gossip keys. The first one encrypts, and all decrypt. To rotate a running cluster's
// key, set (old, new) on all nodes, then (new, old) on all, then (new) on all.
//
// It fails for malformed keys, and on a node that was started with Config.Open.
func (n *Node) SetKeys(keys ...[]byte) error {
	if n.keyring == nil {
		return errors.New("cluster: this node does not encrypt the gossip: start it without Open")
	}
	if len(keys) == 0 {
		return &ConfigError{"Keys", "there are none: a running node cannot stop encrypting"}
	}
	if err := checkKeys(keys); err != nil {
		return &ConfigError{"Keys", err.Error()}
	}
	n.keysMu.Lock()
	defer n.keysMu.Unlock()
	return setRing(n.keyring, keys)
}

// setRing replaces the keys in ring by keys that checkKeys accepts.
//
// RemoveKey has a data race: it shifts the keys behind the removed one, in a slice that memberlist reads
// without a lock. The other methods are safe. So setRing first moves the keys to remove to the end, by
// calling UseKey for all others. For some microseconds, a key encrypts that other members may not know yet.
// Gossip repeats messages that are lost because of that.
func setRing(ring *memberlist.Keyring, keys [][]byte) (err error) {
	for _, key := range keys {
		err = cmp.Or(err, ring.AddKey(slices.Clone(key)))
	}
	err = cmp.Or(err, ring.UseKey(keys[0]))
	if slices.ContainsFunc(ring.GetKeys()[:len(keys)], func(key []byte) bool { return !hasKey(keys, key) }) {
		for _, key := range slices.Backward(keys) {
			err = cmp.Or(err, ring.UseKey(key))
		}
	}
	for _, key := range slices.Backward(slices.Clone(ring.GetKeys()[len(keys):])) {
		err = cmp.Or(err, ring.RemoveKey(key))
	}
	return err
}

// UserKeyFile returns the path of the gossip keys that all nodes of a user share on a machine:
// vatwork/gossip.key in [os.UserConfigDir].
func UserKeyFile() (string, error) {
	folder, err := os.UserConfigDir()
	if err != nil {
		return "", &ConfigError{"Keys", fmt.Sprintf("none are given, and there is no directory for those that the nodes of this "+
			"user share (%v): give a key file, or set HOME", err)}
	}
	return filepath.Join(folder, "vatwork", "gossip.key"), nil
}

// UserKeys reads the keys in [UserKeyFile]. If there is no such file, it creates one with a random key. Nodes
// that start at the same time get the same key. Its errors are *ConfigError.
func UserKeys() ([][]byte, error) {
	path, err := UserKeyFile()
	if err != nil {
		return nil, err
	}
	if _, err := os.Lstat(path); err != nil {
		if err := createKeyFile(path); err != nil {
			return nil, &ConfigError{"Keys", fmt.Sprintf("none are given, and the file of those that the nodes of this user share "+
				"cannot be made (%v): give a key file, or set HOME to a writable directory", err)}
		}
	}
	return loadKeys(path, strict.Reclaim)
}

// createKeyFile writes a new key to path, unless there is a file.
func createKeyFile(path string) error {
	if err := osutil.MkdirPrivate(filepath.Dir(path)); err != nil {
		return err
	}
	key := make([]byte, 32)
	rand.Read(key) // never fails
	return osutil.CreateFile(path, fmt.Appendf(nil, "# Any process that can read this can join the clusters of this user.\n%s\n",
		base64.StdEncoding.EncodeToString(key)))
}
