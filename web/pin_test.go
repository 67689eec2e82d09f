package web_test

import (
	"testing"

	"github.com/vatwork/vatwork/web"
)

// TestPinsDontPileUp checks that only one pin waits for a pending result. No limit counts waiting pins, so a second pin and a pin of
// a pin must be answered at once.
func TestPinsDontPileUp(t *testing.T) {
	withSite(t, web.Limits{}, func(t *testing.T, s *site) {
		const pending, firstPin = 1, 2
		p := s.open("library")
		p.send(`["push",["promise",-1]]`)
		p.send(`["push",["pipeline",1,[""],["live"]]]`)
		expect(t, p.call(pending, "", `"live"`), "is no function")
		expect(t, p.call(firstPin, "", `"live"`), "is no function")
	})
}
