package directoryapi

import "github.com/vatwork/vatwork/internal/core/capability"

func init() {
	capability.DeclareOwn(DirectoryMethods(nil, nil), PublicationMethods(nil, nil), WatcherMethods(nil, nil), WatchMethods(nil, nil), PeerMethods(nil, nil))
}
