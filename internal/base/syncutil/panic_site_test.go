package syncutil

import (
	"runtime"
	"strings"
	"testing"
)

// TestPanicSite chooses a frame in stacks that are given as FUNCTION FILE, innermost first.
func TestPanicSite(t *testing.T) {
	const (
		recovering = "shop.deferred deferred.go, runtime.gopanic panic.go, "
		guard      = "github.com/vatwork/vatwork/actors.(*Host).guard run.go"
	)
	for name, tt := range map[string]struct{ stack, want string }{
		"program":          {recovering + "shop/cart.(*Cart).Add cart.go, " + guard, "cart.go:1"},
		"main":             {recovering + "runtime.panicmem panic.go, main.add main.go, " + guard, "main.go:1"},
		"standard library": {recovering + "strings.Repeat strings.go, math/big.nat.div nat.go, shop.add shop.go", "shop.go:1"},
		"library":          {recovering + "example.com/decimal.Div decimal.go, shop.add shop.go, " + guard, "shop.go:1"},
		"Vatwork":          {recovering + "github.com/vatwork/vatwork.WithSchema publish.go, shop.add shop.go", "shop.go:1"},
		"generated code":   {recovering + "capnproto.org/go/capnp/v3.Struct.SetUint8 struct.go, shop.Item.SetN shop.capnp.go, shop.add shop.go", "shop.go:1"},
		"library's actor":  {recovering + "example.com/cache.newCache cache.go, " + guard + ", main.main main.go", "cache.go:1"},
		"only Vatwork":     {recovering + "runtime.panicmem panic.go, " + guard, "run.go:1"},
		"Goexit":           {"runtime.Goexit panic.go, shop.add shop.go", "shop.go:1"},
		"no panic":         {"shop.add shop.go, " + guard, ""},
	} {
		frames := strings.Split(tt.stack, ", ")
		next := func() (runtime.Frame, bool) {
			function, file, _ := strings.Cut(frames[0], " ")
			frames = frames[1:]
			return runtime.Frame{Function: function, File: file, Line: 1}, len(frames) > 0
		}
		if got := panicSite(next, "shop"); got != tt.want {
			t.Errorf("%s: the site is %q, want %q", name, got, tt.want)
		}
	}
}
