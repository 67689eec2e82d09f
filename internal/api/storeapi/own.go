package storeapi

import "github.com/vatwork/vatwork/internal/core/capability"

func init() {
	capability.DeclareOwn(ArchiveMethods(nil, nil), GrantsMethods(nil, nil), GrantOriginMethods(nil, nil), HostMethods(nil, nil), SlotMethods(nil, nil),
		OriginMethods(nil, nil), LinksMethods(nil, nil), StoreMethods(nil, nil), AdminMethods(nil, nil))
}
