package control

import "github.com/vatwork/vatwork/internal/core/capability"

func init() {
	capability.DeclareOwn(ControlMethods(nil, nil))
}
