package compiler

import (
	"embed"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"capnproto.org/go/capnp/v3/schemas"
	"capnproto.org/go/capnp/v3/std/capnp/compat/bytestream"
	"capnproto.org/go/capnp/v3/std/capnp/compat/httpovercapnp"

	"github.com/vatwork/vatwork/internal/schematext"
	"github.com/vatwork/vatwork/internal/types"
)

// SystemFolders are where packages of the C++ library install its schemas. They may be missing. Tests can change them.
var SystemFolders = []string{"/usr/local/include", "/usr/include", "/opt/homebrew/include"}

//go:embed files
var files embed.FS

// StandardFolders returns the folders that have the schemas of Cap'n Proto. The last one is own, into which it writes them.
func StandardFolders(own string) (folders []string, err error) {
	all, err := fs.Sub(files, "files")
	if err != nil {
		return nil, err
	}
	// go-capnp has the schemas for HTTP in its generated code.
	registry := &schemas.Registry{}
	bytestream.RegisterSchema(registry)
	httpovercapnp.RegisterSchema(registry)
	http, err := schematext.File(&types.Nodes{Fetch: registry.Find}, types.Unbranded([]uint64{httpovercapnp.HttpService_TypeID, bytestream.ByteStream_TypeID}))
	if err != nil {
		return nil, err
	}
	for _, dir := range SystemFolders {
		if _, err := os.Stat(dir); err == nil { // The compiler refuses missing folders.
			folders = append(folders, dir)
		}
	}
	return append(folders, own), errors.Join(os.CopyFS(own, all),
		os.WriteFile(filepath.Join(own, "capnp/compat/http-over-capnp.capnp"), []byte(http), 0o666))
}
