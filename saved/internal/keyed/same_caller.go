package keyed

import (
	"errors"
	"strings"

	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/internal/core/capability"
	"github.com/vatwork/vatwork/vat"
)

var errOtherCaller = errcode.With(errors.New("this idempotency key was used by another caller, or with other metadata, "+
	"and its outcome may depend on that: give each caller its own keys, and retry with the same metadata"), errcode.Code(vat.KeyReused))

// bindToCaller records in o to whom the outcome of c may be replayed.
func (c *onceCall) bindToCaller(o *capability.Origin) {
	o.Grant = grantDigest(c.grantName)
	if c.callerUse.Caller.Load() {
		o.Caller = c.CallerDigest()
	}
	// No other caller has the random key of RetryWithKey, and a token may be renewed between its attempts.
	if c.callerUse.Metadata.Load() && !strings.HasPrefix(c.Key(), capability.RetryPrefix) {
		o.Metadata = c.MetadataDigest()
	}
}

// isSameCaller reports whether the method that has stored an outcome with the origin o couldn't have told its caller from that of c.
func (c *onceCall) isSameCaller(o capability.Origin) bool {
	return (o.Caller == "" || o.Caller == c.CallerDigest()) && (o.Metadata == "" || o.Metadata == c.MetadataDigest())
}
