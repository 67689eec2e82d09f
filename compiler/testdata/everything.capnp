# Each construct of the language that version 0.9 of the C++ compiler knows.

@0xe5d4c3b2a1908f01;
# The doc comment of the file.

using Other = import "other.capnp";
using import "other.capnp".Used;
using Texts = List(Text);
$Other.note("file");

annotation flag @0xe5d4c3b2a1908f03 (field, enumerant, method, param, union, group) :Void $Other.note("a" "b");
annotation point(struct, const, interface, enum) :Point;

enum Color $point(x = 1) {  # Here,
  green @1 $flag;
  red @0;
  # and there.

  # But not here.
  true @2;
}

struct Point { x @0 :Int32 = -5; y @1 :Float32 = 1.5; color @2 :Color = green; on @3 :Bool = true; name @4 :Text = "p"; }
# A late comment.

struct Numbers $point(.origin) {
  a @0 :Int8 = -128;
  b @1 :UInt64 = 0xffffffffffffffff;
  c @2 :Bool;
  d @3 :Int16 = 017;
  e @4 :Float64 = -inf;
  f @5 :Float32 = nan;
  g @6 :Float64 = 1e-3;
  h @7 :Float32 = 16777217;
  i @8 :Int64 = -9223372036854775808;
  j @9 :UInt32 = Other.seven;
  k @10 :Float64 = .third;
  l @11 :Void = void;
  m @12 :Color = true;
  struct @13 :Float64 = -0.0;
}

struct Pointers {
  text @0 :Text = "\a\t\x41\101\"\\ é";
  empty @1 :Text = "";
  data @2 :Data = 0x"a1 40ff";
  bytes @3 :Data = "abc";
  bits @4 :List(Bool) = [true, false, true,];
  voids @5 :List(Void) = [void, void];
  deep @6 :List(List(Int16)) = [[1, -2], []];
  points @7 :List(Point) = [(), .origin, (x = 3, on = false, color = red)];
  texts @8 :Texts = ["a", ""];
  any @9 :AnyPointer = .origin;
  anyStruct @10 :AnyStruct;
  anyList @11 :AnyList = .colors;
  capability @12 :Capability;
  capabilities @13 :List(Capability);
  file @14 :Text = embed "hello.txt";
  message @15 :Point = embed "point.bin";
  messages @16 :List(Point) = [embed "point.bin"];
  used @17 :Used = (inner = ());
}

struct Shape {
  id @1 :UInt8;
  union {
    circle @0 :Float32;
    box :group $flag {  # A group.
      width @4 :UInt16 = 2;
      label @5 :Text;
    }
    other :union {
      none @3 :Void;
      some @6 :UInt64;
    }
  }
  old @2! :union $flag { a @7 :Bool; b @8 :Text; }
}

const origin :Point = (x = 0, y = 0, name = "origin") $point(y = 2);
const third :Float32 = 0.3333333333;
const colors :List(Color) = [red, green];
const shapes :List(Shape) = [(box = (width = 3, label = "b"), old = (b = "x")), (other = (some = 1)),
    (box = (width = 1), box = (label = "again"))];

struct Map(Key, Value) {
  entries @0 :List(Entry);
  raw @1 :Map;
  flipped @2 :Map(Value, Key);
  struct Entry { key @0 :Key; value @1 :Value; }
  struct With(Extra) { entry @0 :Entry; extra @1 :Extra; using Pair = Map(Key, Extra); }
  enum Kind { plain @0; }
  using Entries = List(Entry);
  using K = Key;
  using Texts = Texts;
  annotation first(field) :Key;
  const none :Entry = ();
}

struct Uses {
  names @0 :Map(Text, Point) = (entries = [(key = "a", value = (x = 1))]);
  with @1 :Map(Text, Data).With(Texts) = (entry = (value = "v"), extra = ["e"]);
  pair @2 :Map(Text, Data).With(Point).Pair;
  entries @3 :Map(Data, Data).Entries;
  unbound @4 :Map.Entries;
  key @5 :Map(Text, Data).K $Map(Text, Data).first("t");
  kind @6 :Map(Text, Text).Kind = plain;
  entry @7 :Map(Text, Text).Entry = Map(Text, Text).none;
}

interface Base(T) { get @0 () -> (value :T); }

interface Store @0xe5d4c3b2a1908f04 (T) extends(Base(List(Point)), Base(T)) $point(on = false) {
  put @1 (key :Text = null, Value_1 :T $flag, count :UInt8 = 3) -> stream $flag;
  # Puts.
  find @0 Point -> Map(Text, T);
  cast @2 [U] (from :T) -> (to :U, both :Map(T, U));
  wrap @3 [U, V] Map(U, V) -> Used;
  close @4 ();
}
