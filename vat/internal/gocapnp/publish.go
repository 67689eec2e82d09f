package gocapnp

import (
	"errors"

	"github.com/vatwork/vatwork/vat/internal/engine"
)

var errIntercepted = errors.New("a reference from vat.Intercept can't be published, because other callers would bypass its " +
	"interceptors: restrict it with vat.Narrow, or give the object server interceptors with vat.Intercepted")

// CheckPublished returns an error if x, a reference of either kind or nil, has client interceptors.
func CheckPublished[C any](x C) error {
	r := engine.RefIn(x)
	if _, isRef := any(x).(engine.Boxed); !isRef && any(x) != nil {
		c := engine.ToClient(nil, x)
		defer c.Release()
		s := c.Snapshot()
		defer s.Release()
		if h := hookOf(s); h != nil {
			r = h.to
		}
	}
	if r.HasInterceptors() {
		return errIntercepted
	}
	return nil
}
