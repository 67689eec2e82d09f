package link

import "github.com/vatwork/vatwork/internal/core/capability"

func init() { capability.DeclareOwn([]capability.Method{{Method: persistentMethod}}) }
