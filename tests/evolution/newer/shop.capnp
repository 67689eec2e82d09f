@0xb86f42c0be1c3d07;
# Has all that can change in ../older/shop.capnp while programs of both versions talk to each other.

interface Named @0xe5c0f7a1b3946d28 { name @0 () -> (name :Text); }

interface Shop @0xd2b54a3d7bd1f6a5 extends(Named) {
  buy @0 (item :Text, count :UInt32 = 1) -> (price :UInt32, currency :Text = "EUR");
  order @1 Order -> Receipt;
  reserve @2 Reservation -> Reserved;
  visit @3 (guest :Visitor) -> (greeting :Text);
  find @4 (name :Text) -> (guest :Visitor, room :UInt32);
  tell @5 (text :Text) -> stream;
  close @6 () -> ();
}

struct Reservation { item @0 :Text; days @1 :UInt32; by @2 :Text; }
struct Reserved { number @0 :UInt64; until @1 :Text; }

interface Visitor @0xf46d8b26da5ac45b {
  # Was called Guest.
  hello @0 (name :Text) -> (answer :Text);
  bye @1 () -> ();
}

struct Order @0x8f3c9d4f5d1ea2c3 {
  item @0 :Text;
  size @1 :Size;
  delivery :union {
    pickup @2 :Void;
    address @3 :Text;
    locker @7 :UInt32;
  }
  notes @4 :List(Note);
  # Was a list of texts.
  price :union {
    discount @5 :UInt16;
    # Was in no union.
    fixed @8 :UInt32;
  }
  count @6 :UInt32 = 1;
}

struct Note { text @0 :Text; by @1 :Text; }

enum Size @0xb2a93c5e7f61d084 { small @0; large @1; huge @2; }

struct Receipt @0xa7d1e5094c8f3b62 { number @0 :UInt64; order @1 :Order; total @2 :UInt32; }
