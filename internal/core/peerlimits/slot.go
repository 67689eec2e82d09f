package peerlimits

// A Slot is embedded in vat.Config, with vat.Limits as L. It has no exported fields or methods to promote.
type Slot[L any] struct{ limits L }

func (s *Slot[L]) peerLimits() *L { return &s.limits }

// Of returns the limits that the vat of a *vat.Config assumes for its peers. The zero value stands for the vat's own limits.
func Of[L any](cfg interface{ peerLimits() *L }) *L { return cfg.peerLimits() }
