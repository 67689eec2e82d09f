package names

import (
	"github.com/vatwork/vatwork/internal/api/directoryapi"
	"github.com/vatwork/vatwork/internal/core/capability"
)

func init() {
	capability.DeclareOwn(directoryapi.DirectoryMethods(nil, nil), directoryapi.PublicationMethods(nil, nil),
		directoryapi.WatcherMethods(nil, nil), directoryapi.WatchMethods(nil, nil), directoryapi.PeerMethods(nil, nil))
}
