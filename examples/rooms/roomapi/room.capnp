@0xf2c81d5b6a3e9074;
# The interface of the rooms example, and what its servers keep of a room.

interface Room {
  say @0 (text :Text) -> (number :UInt32, node :Text);
  # Adds a line, and returns how many there are and which node has the room.

  read @1 (after :UInt32) -> (lines :List(Text));
  # Returns the lines behind the given number, at most 100.

  remind @2 (text :Text, seconds :Float64);
  # Adds a line after some time.
}

struct Recipe {
  said @0 :UInt32;
  reminders @1 :List(Reminder);
  # The earliest one comes first.
}

struct Reminder {
  at @0 :Int64;
  # In nanoseconds since 1970.

  text @1 :Text;
}

struct Line {
  number @0 :UInt32;
  text @1 :Text;
}
