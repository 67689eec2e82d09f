package api

import (
	"cmp"
	"context"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/vat"
)

func TestKeepAlive(t *testing.T) {
	onStage(t, func(tr *troupe) {
		construct := func(_ context.Context, self vat.Actor) (*puppet, error) { return tr.construct(self) }
		actor := tr.mustSpawn(role{name: "actor"}, vat.KeepAlive())
		child, _ := tr.spawn(tr.puppet("actor").self, role{name: "child"}, vat.KeepAlive())
		pool, _ := vat.SpawnPool[greeting.Greeter](tr.vat, 1, puppetMethods, construct, vat.Named("pool"), vat.KeepAlive())
		short, _ := vat.Spawn[greeting.Greeter](tr.vat, puppetMethods, func() *puppet { return &puppet{troupe: tr, path: "short"} },
			vat.Named("short"), vat.KeepAlive())
		other := tr.mustSpawn(role{name: "other"})
		for _, x := range []greeting.Greeter{actor, child, pool, short, other} {
			x.Release()
		}
		tr.wantLog("-other")
		for _, id := range []string{"object/actor", "object/pool", "object/short"} {
			if err := tr.vat.StopActor(tr.Context(), id); err != nil {
				t.Error(err)
			}
		}
		tr.wantLog("-actor/child -actor -pool/1 -short")
	})
}

type quiet struct{}

func (quiet) Greet(context.Context, string) (string, error) { return "", nil }

func TestCollectedActorsAreLogged(t *testing.T) {
	tick := func(self vat.Actor) { _, _ = self.Every(time.Hour, func(context.Context) {}) }
	for _, tt := range []struct {
		want    string // "" for no warning
		isPool  bool
		name    string
		prepare func(vat.Actor)
	}{
		{"", false, "", func(vat.Actor) {}},
		{"", true, "", func(vat.Actor) {}},
		{"a name", false, "backup", func(vat.Actor) {}},
		{"a timer", false, "", tick},
		{"children", true, "", tick},
		{"children", false, "", func(self vat.Actor) {
			_, _ = vat.SpawnPrivate(self, func(context.Context, vat.Actor) (int, error) { return 0, nil })
		}},
	} {
		inWorld(t, func(w *world) {
			v, log := w.logged("host")
			construct := func(_ context.Context, self vat.Actor) (greeting.GreeterServer, error) {
				tt.prepare(self)
				return quiet{}, nil
			}
			if tt.isPool {
				_, _ = vat.SpawnPool[greeting.Greeter](v, 2, greeting.GreeterMethods, construct)
			} else {
				_, _ = vat.SpawnActor[greeting.Greeter](v, greeting.GreeterMethods, construct, vat.Named(tt.name))
			}
			id := "object/" + cmp.Or(tt.name, "1")
			for i := 0; i < 100 && len(v.Tree().Children) > 0; i++ {
				runtime.GC()
				time.Sleep(10 * time.Second)
			}
			switch text := log(); {
			case tt.want == "" && text != "":
				t.Errorf("%+v: the log has %q", tt, text)
			case tt.want != "" && !(strings.Contains(text, tt.want) && strings.Contains(text, "object="+id+" ") && strings.Contains(text, "vat.KeepAlive")):
				t.Errorf("%+v: the log has %q", tt, text)
			}
		})
	}
}
