@0xb86f42c0be1c3d07;
# The first version of ../newer/shop.capnp.

interface Shop @0xd2b54a3d7bd1f6a5 {
  buy @0 (item :Text) -> (price :UInt32);
  order @1 Order -> Receipt;
  reserve @2 (item :Text, days :UInt32) -> (number :UInt64);
  # Has a list of parameters here, and a struct in the next version.
  visit @3 (guest :Guest) -> (greeting :Text);
  find @4 (name :Text) -> (guest :Guest);
  tell @5 (text :Text) -> ();
  # Is a stream in the next version.
}

interface Guest @0xf46d8b26da5ac45b { hello @0 (name :Text) -> (answer :Text); }

struct Order @0x8f3c9d4f5d1ea2c3 {
  item @0 :Text;
  size @1 :Size;
  delivery :union {
    pickup @2 :Void;
    address @3 :Text;
  }
  notes @4 :List(Text);
  discount @5 :UInt16;
}

enum Size @0xb2a93c5e7f61d084 { small @0; large @1; }

struct Receipt @0xa7d1e5094c8f3b62 { number @0 :UInt64; order @1 :Order; }
