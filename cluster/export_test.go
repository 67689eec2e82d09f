package cluster

// AsChild makes TestMain call f first, and run no tests if it returns true.
func AsChild(f func() bool) { asChild = f }
