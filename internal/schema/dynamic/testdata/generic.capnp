@0xc6d2a9b17f30e485;
# Generic types in each other, for TestGeneric.

struct Pair(Key, Value) {
  key @0 :Key;
  value @1 :Value;
}

struct Option(Value) {
  union {
    none @0 :Void;
    some @1 :Value;
  }
}

struct Item {
  id @0 :UInt32;
}

struct Shelf(T) {
  struct Box(U) {
    of @0 :T;
    in @1 :U;
  }
  inherits @0 :Box(Item);
  binds @1 :Shelf(Data).Box(T);
  group :group {
    first @2 :T;
    others @3 :List(Option(T));
  }
  next @4 :Shelf(T);
}

struct Deeper(T) {
  # The C++ tool cannot convert it, because its type has no end.
  value @0 :T;
  next @1 :Deeper(Pair(T, Text));
}

struct Uses @0xb0a3f1c5d7e92846 {
  tags @0 :List(Pair(Text, Text));
  option @1 :Option(Item);
  lists @2 :Pair(List(UInt8), List(Pair(Item, Data)));
  shelf @3 :Shelf(Text);
  normal @4 :Option(Pair(Text, Item)) = (some = (key = "normal", value = (id = 7)));
}

interface Store @0xd94c60a2b8e7f135 (Value) {
  struct Entry {
    value @0 :Value;
  }
  get @0 (key :Text) -> (value :Value, entry :Entry);
  put @1 Entry -> ();
  map @2 [In, Value] (in :In, entry :Entry) -> (out :Option(Value));
  wrap @3 [T] Option(T) -> Pair(T, Text);
  any @4 (any :AnyPointer, struct :AnyStruct, list :AnyList, cap :Capability, option :Option) -> ();
  deeper @5 (deeper :Deeper(Text)) -> ();
}

interface Shop @0xe8b5d3f09a1c7264 extends(Store(Pair(Text, Item))) {
  open @0 (name :Text) -> (store :Store(Item), more :Option(Store(Text)), any :AnyPointer, cap :Capability);
}

interface Library @0xf3a7c1e95b0d2846 extends(Store(Item)) {}
