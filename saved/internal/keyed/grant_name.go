package keyed

import (
	"context"
	"errors"
	"fmt"

	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/internal/core/capability"
	"github.com/vatwork/vatwork/vat"
)

var errOtherGrant = errcode.With(errors.New("a caller with another grant name has already used this idempotency key: give each caller its own keys"),
	errcode.Code(vat.KeyReused))

// GrantName implements saved.GrantName.
func GrantName(ctx context.Context) string {
	_, o, err := methodOf(ctx)
	if err != nil {
		return ""
	}
	if c, isKeyed := ctx.Value(onceKey{}).(*onceCall); isKeyed && c.object == o {
		c.hasAskedGrant.Store(true)
	}
	return o.grantName(ctx)
}

func (o *object) grantName(ctx context.Context) string {
	g, _ := ctx.Value(capability.OwnGrantKey{}).(*capability.Grant)
	if g == nil || g.Object != o.id { // Calls on a grant's results come through it, too, and those may be other objects.
		return ""
	}
	return g.Name
}

// grantDigest returns a grant's name, which may be "", in the form of capability.Origin.Grant.
func grantDigest(name string) string { return fmt.Sprintf("%x", digestOf([]byte(name))) }

// AskedGrant implements capability.KeyScope.
func (c *onceCall) AskedGrant() string {
	if !c.hasAskedGrant.Load() {
		return ""
	}
	return grantDigest(c.grantName)
}
