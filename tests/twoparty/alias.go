package twoparty

import (
	"bytes"
	"encoding/binary"

	"capnproto.org/go/capnp/v3/schemas"

	"github.com/vatwork/vatwork/vat/ref"
)

// AliasID is a second ID of the interface Upload. Generated code tells every node of the process which methods are streaming. Only the
// nodes that get RegisterAlias know that of the alias, so the others are like `vatnode run`.
const AliasID = 0xa11a5a11a5a11a50

// AliasMethods is like UploadMethods, for both IDs.
func AliasMethods(to []ref.Method, s UploadServer) []ref.Method {
	own := UploadMethods(nil, s)
	to = append(to, own...)
	for _, m := range own {
		m.InterfaceID = AliasID
		to = append(to, m)
	}
	return to
}

// RegisterAlias is like RegisterSchema, for both IDs.
func RegisterAlias(to *schemas.Registry) {
	RegisterSchema(to)
	schema, err := to.Find(upload_write.InterfaceID)
	if err == nil {
		schema = bytes.ReplaceAll(schema, binary.LittleEndian.AppendUint64(nil, upload_write.InterfaceID), binary.LittleEndian.AppendUint64(nil, AliasID))
		err = to.Register(&schemas.Schema{Bytes: schema, Nodes: []uint64{AliasID}})
	}
	if err != nil {
		panic(err)
	}
}
