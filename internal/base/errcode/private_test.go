package errcode

import (
	"errors"
	"fmt"
	"testing"
)

func TestPublicText(t *testing.T) {
	address, path := Private(errors.New("dial 10.0.0.7:5432: refused")), Private(errors.New("open /data/objects.db"))
	const ann Name = "object/user/ann@example.com"
	for name, tt := range map[string]struct {
		err  error
		want string
	}{
		"wrapped":        {fmt.Errorf("no write: %w", address), "no write: " + withheld},
		"quoted":         {Errorf("closed: %v", fmt.Errorf("no write: %w", address)), "closed: no write: " + withheld},
		"two marks":      {Errorf("failed: %v, then %w", address, path), "failed: " + withheld},
		"truncated":      {Quoting(errors.New("no write: dial 10.0.0.7…"), address), "no write: " + withheld},
		"not private":    {Errorf("closed: %v", errors.New("no money")), "closed: no money"},
		"name":           {Errorf("%s has stopped", ann), "the object has stopped"},
		"child":          {Errorf("%s waits for %s/child: no", ann, string(ann)), "the object waits for the object: no"},
		"longer name":    {Errorf("%s, %s", ann, ann+" b"), "the object, the object"},
		"name and panic": {Errorf("%s panicked: %v", ann, PanicValue("no")), "the object panicked: " + withheld},
		"panic in name":  {Errorf("%s panicked: %v", ann, PanicValue("example")), "the object" + withheld},
		"truncated name": {Quoting(errors.New("at object/user/ann@exa…"), ann), "at the object"},
		"nil pointer":    {Errorf("panic: %v", (*detailed)(nil)), "panic: <nil>"},
	} {
		if got := PublicText(tt.err); got != tt.want {
			t.Errorf("%s: PublicText() = %q, want %q", name, got, tt.want)
		}
	}
}

// Quoting an error must not pass its codes on, which decide whether a caller retries.
func TestErrorfHidesCodes(t *testing.T) {
	if err := Errorf("closed: %v", With(Private(errors.New("secret")), Stopped)); errors.Is(err, Code(Stopped)) {
		t.Errorf("%v has the code of the error that it quotes", err)
	}
}
