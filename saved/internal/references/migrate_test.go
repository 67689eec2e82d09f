package references_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	chat "github.com/vatwork/vatwork/examples/saved/chat/capnpgo"
	. "github.com/vatwork/vatwork/saved"
)

// TestMigrate rewrites the recipes of rooms, and fails once halfway.
func TestMigrate(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := serve(t, configure(t, "host"), Options{})
		const rooms = 300 // more than Migrate reads at a time
		uris := make([]string, rooms)
		for i := range uris {
			uris[i] = h.save(t, "plans")
		}
		left := 100
		migrate := func() (int, error) {
			return h.rooms.Migrate(t.Context(), func(to, from chat.Recipe) (bool, error) {
				if left--; left == 0 {
					return false, errors.New("halfway")
				}
				title, err := from.Title()
				if strings.HasPrefix(title, "new ") {
					return false, err
				}
				return true, errors.Join(err, to.SetTitle("new "+title))
			})
		}
		if n, err := migrate(); n != 99 || err == nil || !strings.Contains(err.Error(), "halfway") {
			t.Errorf("Migrate() = %d, %v, want 99 and an error", n, err)
		}
		if n, err := migrate(); n != rooms-99 || err != nil {
			t.Errorf("Migrate() = %d, %v the second time, want the other %d", n, err, rooms-99)
		}
		wantTitle(t, restore(t, h.node, uris[0]), "new plans")
	})
}

// TestNewKindNil leaves functions out. NewKind panics, so that the mistake does not first show when
// an object is called.
func TestNewKindNil(t *testing.T) {
	for _, tt := range []struct {
		want string
		call func()
	}{
		{"methods is nil", func() { NewKind("room", nil, chat.NewRootRecipe, new(hall).openRoom) }},
		{"newRecipe is nil", func() { NewKind[chat.Room_Server, chat.Recipe]("room", chat.Room_Methods, nil, new(hall).openRoom) }},
		{"open is nil", func() { NewKind[chat.Room_Server]("room", chat.Room_Methods, chat.NewRootRecipe, nil) }},
	} {
		func() {
			defer func() {
				if text := fmt.Sprint(recover()); !strings.Contains(text, tt.want) {
					t.Errorf("NewKind() panicked with %s, want %q", text, tt.want)
				}
			}()
			tt.call()
		}()
	}
}
