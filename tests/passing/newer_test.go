package passing

import (
	"bytes"
	"context"
	"encoding/gob"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/tests/passing/newer"
	"github.com/vatwork/vatwork/tests/passing/older"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

// TestFieldsArrive passes a letter through an older node. Members and allowlisted clients get all its fields, in every way.
func TestFieldsArrive(t *testing.T) {
	for name, set := range settings {
		t.Run(name, func(t *testing.T) {
			nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
				w := newWorld(t, sim.Cluster, set)
				for who, o := range map[string]newer.Office{
					"member": w.member, "local": vatwork.Find[newer.Office](w.old, "office"), "client": vatwork.Find[newer.Office](sim.Dial("client"), "office"),
				} {
					got, err := o.Pass(t.Context(), full)
					wantLetter(t, who, got, err, full)
					check(o.Fetch(t.Context(), newer.NewBox(new(box))))
					wantSent(t, o, full)
				}
			})
		})
	}
}

// TestOlderWorker passes a letter through an older client, for the member that it has dialed and for another one.
func TestOlderWorker(t *testing.T) {
	for _, listen := range []string{"", ":7100"} {
		nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
			first := sim.Start("first")
			worker := sim.Dial("worker", func(c *vatwork.ClientConfig) { c.Listen = listen })
			handed := make(chan newer.Office, 1)
			check(vatwork.Publish(t.Context(), first, "desk", newer.NewOffice(desk{handed: handed})))
			check(vatwork.Find[older.Office](worker, "desk").Fetch(t.Context(), older.Box{Ref: older.NewOffice(new(office)).Ref}))
			o := <-handed
			check(vatwork.Publish(t.Context(), first, "office", o))
			for _, o := range []newer.Office{o, vatwork.Find[newer.Office](sim.Start("second"), "office")} {
				got, err := o.Pass(t.Context(), full)
				wantLetter(t, "listen "+listen, got, err, full)
			}
		})
	}
}

// A desk takes the office of a worker.
type desk struct {
	newer.OfficeServer
	handed chan newer.Office
}

func (d desk) Fetch(_ context.Context, x newer.Box) error {
	d.handed <- newer.Office(x)
	return nil
}

// TestEachPlace changes a known field of a letter that has one newer field.
func TestEachPlace(t *testing.T) {
	deep := newer.Letter{}
	for range 1000 {
		deep = newer.Letter{Copy: new(deep)}
	}
	for name, x := range map[string]newer.Letter{
		"padding": {IsUrgent: true, IsSealed: true},
		"nested":  {Stamp: newer.Stamp{Year: 7}},
		"list":    {Stamps: []newer.Stamp{{Cents: 2}, stamp, {Year: 3}}},
		"group":   {At: newer.LetterAt{X: 1, Y: -2}},
		"member":  {To: newer.LetterTo{Box: &newer.LetterToBox{Number: 4, Office: "north"}}},
		"no tags": {Tags: new([]string)},
		"deep":    deep,
	} {
		old := must(as[older.Letter](&x))
		old.Text, x.Text = "changed", "changed"
		got, err := as[newer.Letter](&old)
		wantLetter(t, name, got, err, x)
	}
}

// TestWithoutNewer drops the fields at any depth, also those in an Any.
func TestWithoutNewer(t *testing.T) {
	old := must(as[older.Letter](&full))
	old.Any = must(ref.NewAny(old.Stamps))
	if got := must(ref.As[[]newer.Stamp](old.Any)); !reflect.DeepEqual(got, full.Stamps) {
		t.Errorf("the Any has %+v", got)
	}
	got, err := as[newer.Letter](new(must(ref.WithoutNewer(old))))
	if stamps := must(ref.As[[]newer.Stamp](got.Any)); !reflect.DeepEqual(stamps, known.Stamps) {
		t.Errorf("the Any still has %+v", stamps)
	}
	got.Any = ref.Any{}
	wantLetter(t, "the rest", got, err, known)
}

// TestWhatCannotBeKept passes on fields that an older program can't encode. The call fails, unless the program drops them.
func TestWhatCannotBeKept(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		o, b := newWorld(t, sim.Cluster).member, newer.NewBox(new(box))
		if got, err := o.Pass(t.Context(), newer.Letter{Reply: b, Copy: &full}); err != nil || !got.Reply.IsValid() || got.Copy.Text != "a" {
			t.Errorf("beside a known reference: %+v, %v", got, err)
		}
		for _, x := range []newer.Letter{{Reply: b, Sender: b}, {Copy: &newer.Letter{Reply: b}}} {
			_, err := o.Pass(t.Context(), x)
			wantError(t, err, "Letter has fields of a newer schema, which this program cannot pass on, because they hold a reference")
		}
		check(o.Put(t.Context(), newer.Letter{Sender: b}))
		wantError(t, o.Send(t.Context(), b, "call"), "they hold a reference")
		_, err := o.Pass(t.Context(), newer.Letter{To: newer.LetterTo{Ship: new(uint32(1))}})
		wantError(t, err, "has member 2 of a newer schema")
		got, err := o.Pass(t.Context(), newer.Letter{Text: "drop", Sender: b})
		wantLetter(t, "dropped", got, err, newer.Letter{Text: "drop"})
	})
	_, seg := capnp.NewSingleSegmentMessage(nil)
	foreign := must(capnp.NewStruct(seg, new(newer.Stamp).CapnpSize()))
	wantError(t, vat.WriteStruct(nil, new(must(as[older.Stamp](&stamp))), foreign), "fields of a newer schema")

	x := must(as[older.Letter](&full))
	x.To = older.LetterTo{Street: new("")}
	_, err := ref.Marshal(&x)
	wantError(t, err, "no longer set")
	_, err = ref.Marshal(&older.Stamp{Newer: x.Newer})
	wantError(t, err, "another type")
}

// TestForgedNewer encodes random changes to a Newer. Each fails, or leaves the known fields alone.
func TestForgedNewer(t *testing.T) {
	x := must(as[older.Letter](&newer.Letter{Text: "a", IsSealed: true, Copy: &full}))
	random, kept := rand.New(rand.NewPCG(1, 2)), x.Newer
	for range 2000 {
		b := []byte(kept)
		for range 1 + random.IntN(3) {
			b[random.IntN(len(b))] = byte(random.IntN(256) >> random.IntN(8))
		}
		x.Newer = ref.Newer(b[:len(b)-random.IntN(2)*random.IntN(len(b))])
		if y, err := as[older.Letter](&x); err == nil && (y.Text != "a" || y.IsUrgent || y.Reply.IsValid() || y.Stamps != nil) {
			t.Fatalf("%q gives %+v", string(x.Newer), y)
		}
	}
}

// TestOrdinaryValues uses structs with newer fields as Go programs use any other.
func TestOrdinaryValues(t *testing.T) {
	plain, one, two := must(as[older.Stamp](&newer.Stamp{Cents: 1})), must(as[older.Stamp](&stamp)), must(as[older.Stamp](&stamp))
	if plain != (older.Stamp{Cents: 1}) || one == plain || !map[older.Stamp]bool{one: true}[two] {
		t.Errorf("wrong comparisons of %#v, %#v and %#v", plain, one, two)
	}
	if got := string(must(json.Marshal(one))); got != `{"Cents":1}` {
		t.Errorf("JSON: %s", got)
	}
	if got := fmt.Sprint(one); got != "{1 (fields of a newer schema)}" {
		t.Errorf("printed: %s", got)
	}
	var b bytes.Buffer
	check(gob.NewEncoder(&b).Encode(one))
	if err := gob.NewDecoder(&b).Decode(&plain); err != nil || plain != one {
		t.Errorf("gob: %#v, %v", plain, err)
	}
}

// TestMarksBeyondLimitNameTheCause passes on a list that fits into a message only without its marks.
func TestMarksBeyondLimitNameTheCause(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		host := sim.Start("host", func(c *vatwork.Config) { c.Limits.MessageBytes = 1 << 20 })
		check(vatwork.Publish(t.Context(), host, "office", older.NewOffice(echoOffice{})))
		letter := newer.Letter{Stamps: slices.Repeat([]newer.Stamp{{Year: 1}}, 40_000)}
		_, err := vatwork.Find[newer.Office](sim.Start("caller"), "office").Pass(t.Context(), letter)
		wantError(t, err, "only mark fields of a newer schema")
	})
}

type echoOffice struct{ older.OfficeServer }

func (echoOffice) Pass(_ context.Context, x older.Letter) (older.Letter, error) { return x, nil }
