package stop_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/vat"
)

// TestPageGetsLastMessages has a page's call send a burst of one-way messages well into the stop, and return at once. Its
// first message has to wait for the page to say what kind of object it has passed, so a frozen page gets none.
func TestPageGetsLastMessages(t *testing.T) {
	const burst = 100
	for _, route := range []string{"direct", "own name", "other node"} {
		for _, isFrozen := range []bool{false, true} {
			t.Run(fmt.Sprint(route, " frozen=", isFrozen), func(t *testing.T) {
				withAndWithoutInterceptor(t, func(s stopTest, interceptors []vat.ClientInterceptor) {
					configure := func(c *vatwork.Config) { c.ClientInterceptors = interceptors }
					front := s.Start("front", configure)
					x := ticker.TickerFunc(func(ctx context.Context, to ticker.Subscriber) (err error) {
						time.Sleep(2 * time.Second)
						for i := 0; i < burst && err == nil; i++ {
							err = to.Update(vat.OneWay(ctx), 7)
						}
						return err
					})
					if host := front; route != "direct" {
						if route == "other node" {
							host = s.Start("host", configure)
						}
						s.must(vatwork.Publish(s.Context(), host, "ticker", x))
						x = vatwork.Find[ticker.Ticker](front, "ticker")
					}
					p := s.openPage(front, x, 1)
					p.isFrozen.Store(isFrozen)
					began := time.Now()
					err := front.Close()
					took := time.Since(began)
					s.wantSeen(p, `["resolve",1`)
					got := strings.Count(p.log.String(), "[7]")
					isReported := strings.Contains(fmt.Sprint(err), fmt.Sprint(burst, " values"))
					if took > 3*time.Second || isFrozen && !isReported || !isFrozen && (err != nil || got != burst) {
						s.Errorf("Close() = %v after %v, and the page got %d of %d values", err, took, got, burst)
					}
				})
			})
		}
	}
}
