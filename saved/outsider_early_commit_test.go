package saved_test

import (
	"context"
	"testing"
	"time"

	. "github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

// TestOutsidersKeyDelaysNoValue lets a guest's method write, publish a question, and wait until a subscriber has it.
func TestOutsidersKeyDelaysNoValue(t *testing.T) {
	atVenue(t, ServeOptions{}, func(v *venue) {
		heard := make(chan struct{})
		v.say = func(ctx context.Context, b *booth, text string) (uint32, error) {
			if text == "listen" {
				return 0, b.news.Subscribe(ctx, func(context.Context, string) error { close(heard); return nil })
			}
			err := b.count(ctx)
			b.news.Publish(text)
			<-heard
			return b.Said, err
		}
		go boothAt(v.door, "a").Say(v.Context(), "listen")
		time.Sleep(5 * time.Second)
		guest, began := v.guest("a"), time.Now()
		if _, err := guest.Say(v.keyed(1), "approve?"); err != nil || time.Since(began) > time.Second {
			v.Errorf("Say() = %v after %v", err, time.Since(began))
		}
	})
}

// TestOutsiderGetsResultOfRemoval lets another caller open the next object while a guest's method is finishing after Remove.
func TestOutsiderGetsResultOfRemoval(t *testing.T) {
	atVenue(t, ServeOptions{}, func(v *venue) {
		v.say = func(ctx context.Context, b *booth, text string) (uint32, error) {
			if text == "count" {
				return 0, b.count(ctx)
			}
			vat.Go(ctx)
			err := Remove(ctx)
			go boothAt(v.door, "a").Say(v.Context(), "count")
			time.Sleep(time.Second)
			return 7, err
		}
		guest := v.guest("a")
		if got, err := guest.Say(v.keyed(1), "close"); got != 7 || err != nil {
			v.Errorf("Say() = %d, %v, want 7", got, err)
		}
		if _, err := guest.Say(v.keyed(1), "close"); !hasNoOutcome(err) || v.stored("a") != "1" {
			v.Errorf("the retry = %v, and the next object's count is %s", err, v.stored("a"))
		}
	})
}
