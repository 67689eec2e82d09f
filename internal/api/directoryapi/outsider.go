package directoryapi

import (
	"context"

	"github.com/vatwork/vatwork/vat/ref"
)

// An Outsider describes the directory that a node serves to a vat outside its cluster.
type Outsider struct {
	// Find returns the object for a name, which the caller must release. If that is null, the lookup falls back to the cluster's registry, unless
	// IsConfined is set.
	Find func(ctx context.Context, name string) (ref.Ref, error)

	// IsConfined limits the vat to the names of Find. It can't list or publish names either.
	IsConfined bool
}
