package capability

var ownInterfaces = map[uint64]bool{} // written only by init functions

// DeclareOwn marks the interfaces of the methods as the runtime's own. Call it from init. Their methods act for their callers,
// so they pass all error codes on, and their unused results are no dead letters.
func DeclareOwn(methods ...[]Method) {
	for _, list := range methods {
		for _, m := range list {
			ownInterfaces[m.InterfaceID] = true
		}
	}
}

// IsOwn reports whether DeclareOwn has got an interface.
func IsOwn(id uint64) bool { return ownInterfaces[id] }
