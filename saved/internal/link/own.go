package link

import (
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/core/capability"
)

func init() {
	capability.DeclareOwn([]capability.Method{{Method: persistentMethod}},
		storeapi.ArchiveMethods(nil, nil), storeapi.GrantsMethods(nil, nil), storeapi.GrantOriginMethods(nil, nil),
		storeapi.HostMethods(nil, nil), storeapi.SlotMethods(nil, nil), storeapi.OriginMethods(nil, nil),
		storeapi.LinksMethods(nil, nil), storeapi.StoreMethods(nil, nil), storeapi.AdminMethods(nil, nil))
}
