@0xd3a91c57e8b2f406;

struct Node {
  # Has every kind of recursion that a schema allows.
  label @0 :Text;
  next @1 :Node;
  children @2 :List(Node);
  rows @3 :List(List(Node));
  boxed @4 :Box(Node);
  any @5 :AnyPointer;
  choice :union {
    none @6 :Void;
    member @7 :Node;
  }
}

struct Box(T) {
  content @0 :T;
}

struct Link {
  # The smallest recursive struct, for the deepest state that fits.
  next @0 :Link;
}

struct Plan {
  # Describes a Node, so that the receiver can build it.
  shape @0 :UInt8;
  seed @1 :UInt64;
  levels @2 :UInt32;
}

interface Tree {
  take @0 (value :Node);
  make @1 (plan :Plan) -> (value :Node);
  keep @2 (plan :Plan);
  post @3 (to :Text, plan :Plan);
  digests @4 () -> (state :Text, element :Text);
}
