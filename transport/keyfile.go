package transport

import (
	"bytes"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/vatwork/vatwork/internal/base/osutil"
	"github.com/vatwork/vatwork/internal/base/osutil/strict"
	"github.com/vatwork/vatwork/internal/base/osutil/textfile"
)

const (
	pemType = "PRIVATE KEY" // PKCS #8

	// maxKeyFile is many times the 119 bytes of a key in PEM.
	maxKeyFile = 4 << 10
)

// A KeyFileError reports why a key file was rejected, and how to fix it.
type KeyFileError struct {
	Path    string
	Problem string
	remedy  string
}

func (e *KeyFileError) Error() string {
	return fmt.Sprintf("transport: key file %s %s; %s", e.Path, e.Problem, e.remedy)
}

// LoadIdentity reads the PEM-encoded PKCS #8 key at path. If there is none, it creates one with mode 0600, atomically
// even under crashes and concurrent creation. Directories that it creates are accessible only to the owner.
//
// Like ssh, it refuses a key that other users can access. But if only the file's group has access, it removes that
// access, which Kubernetes grants to a pod's fsGroup on every mount. The file must belong to this user or to root. path
// must not be a symbolic link, unless root created the link for another user, as with Kubernetes secrets. On Windows,
// LoadIdentity only refuses a key that all users can access. All these errors are *KeyFileError, as is the error for a
// file that holds anything but one Ed25519 key. LoadIdentity never changes a file's contents.
func LoadIdentity(path string) (*Identity, error) { return loadIdentity(path, checkSecret) }

// LoadIdentityLoosely is LoadIdentity for volumes that don't let programs set file modes. It also accepts a key that
// other users can access, if it belongs to this user or to root.
func LoadIdentityLoosely(path string) (*Identity, error) { return loadIdentity(path, checkOwner) }

// ReadIdentity reads a key file for tools that only need its VatID. It never changes or creates a file, and accepts
// any owner and mode.
func ReadIdentity(path string) (*Identity, error) {
	file, err := osutil.ReadSmall(path, maxKeyFile)
	if err != nil {
		return nil, fmt.Errorf("transport: key file: %w", err)
	}
	return parseKey(path, file)
}

// A fileCheck returns a *KeyFileError for a file that is not safe for a key.
type fileCheck func(path string, info fs.FileInfo) error

func loadIdentity(path string, check fileCheck) (*Identity, error) {
	if key, err := readKey(path, check); !errors.Is(err, fs.ErrNotExist) {
		return key, err
	}
	if err := createKey(path); err != nil {
		return nil, fmt.Errorf("transport: making key file %s: %w", path, err)
	}
	return readKey(path, check) // Another process may have created its file first.
}

func checkOwner(path string, info fs.FileInfo) error {
	if e, ok := errors.AsType[*strict.AccessError](strict.CheckOwner(path, info)); ok {
		return &KeyFileError{path, e.Problem + ", who knows the key",
			"remove it to get a new key, and with it a new VatID; or, if the key is yours, run: " + e.Remedy}
	}
	return nil
}

func checkSecret(path string, info fs.FileInfo) error {
	if err := checkOwner(path, info); err != nil {
		return err
	}
	err := strict.CheckSecret(path, info)
	if e, ok := errors.AsType[*strict.AccessError](err); ok {
		return &KeyFileError{path, e.Problem, "run: " + e.Remedy}
	}
	return err
}

// openKey opens a key file without following a link that another user could have made.
func openKey(path string) (*os.File, error) {
	// Without O_NONBLOCK, opening a named pipe would block.
	f, err := os.OpenFile(path, os.O_RDONLY|osutil.NoWait|osutil.NoFollow, 0)
	if !osutil.IsErrno(err, syscall.ELOOP, syscall.EMLINK) { // FreeBSD returns EMLINK for a link.
		return f, err
	}
	if strict.IsLinkOfRoot(path) {
		return os.OpenFile(path, os.O_RDONLY|osutil.NoWait, 0)
	}
	remedy := "name the file that it points to, if you made the link; else remove it"
	if to, err := os.Readlink(path); err == nil && !filepath.IsAbs(to) {
		remedy = fmt.Sprintf("name the file that it points to (%s), if you made the link; else remove it", filepath.Join(filepath.Dir(path), to))
	}
	return nil, &KeyFileError{path, "is a symbolic link", remedy}
}

func readKey(path string, check fileCheck) (_ *Identity, err error) {
	defer func() {
		if _, ok := errors.AsType[*KeyFileError](err); err != nil && !ok {
			err = fmt.Errorf("transport: key file: %w", err)
		}
	}()
	f, err := openKey(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	strict.Reclaim(f)
	// The open file is checked, and not path, which may lead to another file by now.
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, &KeyFileError{path, "is no regular file (" + info.Mode().Type().String() + ")", "name another path"}
	}
	if err := check(path, info); err != nil {
		return nil, err
	}
	file, err := io.ReadAll(io.LimitReader(f, maxKeyFile+1))
	if err != nil {
		return nil, err
	}
	return parseKey(path, file)
}

func parseKey(path string, file []byte) (*Identity, error) {
	malformed := func(what string) error {
		return &KeyFileError{path, what, "restore it from a backup, or move it away to get a new key, and with it a new VatID"}
	}
	if len(file) > maxKeyFile {
		return nil, malformed(fmt.Sprintf("is larger than %d bytes", maxKeyFile))
	}
	file, err := textfile.Decode(file) // A file restored by hand may be in UTF-16.
	if err != nil {
		return nil, malformed("is no text: " + err.Error())
	}
	block, rest := pem.Decode(file)
	switch {
	case block == nil:
		return nil, malformed("has no PEM block of type " + pemType)
	case block.Type != pemType:
		return nil, malformed(fmt.Sprintf("has a PEM block of type %.40q, not %s", block.Type, pemType))
	case len(bytes.TrimSpace(rest)) > 0:
		return nil, malformed("has more than one PEM block of type " + pemType)
	}
	parsed, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return nil, malformed("does not hold a PKCS #8 key: " + err.Error())
	}
	key, ok := parsed.(ed25519.PrivateKey)
	if !ok {
		return nil, malformed(fmt.Sprintf("holds a %T, not an Ed25519 key", parsed))
	}
	return newIdentity(key)
}

// createKey creates a key at path. It does nothing if a file is there already.
func createKey(path string) error {
	if err := osutil.MkdirPrivate(filepath.Dir(path)); err != nil {
		return err
	}
	der, err := x509.MarshalPKCS8PrivateKey(newKey())
	if err != nil {
		return err
	}
	return osutil.CreateFile(path, pem.EncodeToMemory(&pem.Block{Type: pemType, Bytes: der}))
}
