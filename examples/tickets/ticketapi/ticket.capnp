@0xc40f1d7be2965a38;
# The interfaces of the tickets example, and what its nodes keep of each object.

interface Show {
  reserve @0 (order :Text, seat :UInt32);
  # Replies with Order.answer.
  sell @1 (order :Text);
  release @2 (order :Text);
}

interface Order {
  buy @0 (show :Text, seat :UInt32) -> (step :Step);
  # Returns when the seat is sold or refused. It can be called again.

  answer @1 (isReserved :Bool);
}

enum Step {
  none @0;
  reserve @1;
  # The order is under way. The next three mean the same, in recipes of an earlier version.
  pay @2;
  sell @3;
  release @4;
  sold @5;
  refused @6;
}

struct ShowRecipe {
  seats @0 :List(Seat);
}

struct Seat {
  number @0 :UInt32;
  order @1 :Text;
  isSold @2 :Bool;
}

struct OrderRecipe {
  step @0 :Step;
  show @1 :Text;
  seat @2 :UInt32;
}
