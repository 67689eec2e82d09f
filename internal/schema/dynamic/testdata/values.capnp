@0x9e7c5a3b1d0f8264;
# Fields of all kinds, for TestValues.

enum Color {
  red @0;
  green @1;
  blue @2;
}

struct Inner {
  x @0 :Int32;
  y @1 :Text;
}

struct Values @0xb5d3f19e7c0a2846 {
  int8 @0 :Int8;
  int32 @1 :Int32;
  int64 @2 :Int64;
  uint8 @3 :UInt8;
  uint64 @4 :UInt64;
  float32 @5 :Float32;
  float64 @6 :Float64;
  bool @7 :Bool;
  void @8 :Void;
  text @9 :Text;
  data @10 :Data;
  color @11 :Color;
  inner @12 :Inner;
  union {
    a @13 :Text;
    b @14 :Int32;
    c @15 :Void;
    d @16 :Inner;
  }
  group :group {
    x @17 :Int32;
    y @18 :Text;
  }
  ints @19 :List(Int64);
  floats @20 :List(Float32);
  colors @21 :List(Color);
  lists @22 :List(List(UInt8));
  normal @23 :Int32 = -7;
  any @24 :import "/capnp/compat/json.capnp".Value;
  old @25! :union {
    # Its ordinal says that it is older than its members.
    x @26 :Int32;
    y @27 :List(Inner) = [(x = 1), (y = "\x00\"")];
  }
  defaults :group {
    float @28 :Float32 = -inf;
    data @29 :Data = "\x00\xff";
    color @30 :Color = blue;
    values @31 :Values = (b = 5, group = (x = 1), floats = [nan, 0.5], lists = [[1], []], colors = [red, blue]);
  }
}
