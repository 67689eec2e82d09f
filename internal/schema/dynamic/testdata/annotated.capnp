@0xe1d7a3c95b2f8604;
# A struct with all annotations of json.capnp, for TestAnnotations.

using Json = import "/capnp/compat/json.capnp";

enum Color {
  red @0;
  lightBlue @1 $Json.name("light-blue");
}

struct Annotated @0xae4f0dd7df9f9ee5 {
  named @0 :Text $Json.name("has a name");
  base64 @1 :Data $Json.base64;
  hex @2 :Data $Json.hex;
  color @3 :Color;
  flat @4 :Inner $Json.flatten(prefix = "flat-");
  union {
    first @5 :Text;
    second @6 :UInt32;
    third @7 :Void;
  }
  shape :union $Json.discriminator(name = "kind") {
    none @8 :Void;
    circle @9 :Float64;
    box :group {
      width @10 :UInt32;
      height @11 :UInt32;
    }
  }
  group :group $Json.flatten() {
    long @12 :Int64;
    isOn @13 :Bool = true;
  }
  animal :union $Json.flatten() $Json.discriminator() {
    cat :group $Json.flatten() {
      says @14 :Text;
    }
    fish :group $Json.flatten() {
      says @15 :UInt32;
      lives @16 :Text = "in water";
    }
    none @17 :Void $Json.name("no animal");
  }
  value :union $Json.flatten(prefix = "value") $Json.discriminator(name = "Type") {
    text @18 :Text;
    list @19 :List(Inner);
    nothing @20 :Void;
  }
  valued :union $Json.flatten(prefix = "valued") $Json.discriminator(name = "Type", valueName = "Value") {
    text @21 :Text;
    list @22 :List(Inner);
    nothing @23 :Void;
  }
  blocks @24 :List(Data);
  normal @25 :Text = "hello";
  union2 :union {
    normal @26 :Text = "hello";
    number @27 :UInt16 = 7;
  }
  any @28 :Json.Value;
}

struct Inner $Json.discriminator(name = "which") {
  number @0 :UInt32;
  text @1 :Text $Json.name("Text");
  union {
    left @2 :Void;
    right @3 :Text;
  }
}
