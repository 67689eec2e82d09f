@0xd3a1c47be0925f68;

interface Seat {
  # What a person's link allows.

  watch @0 (screen :Screen);
  # Shows the latest announcement, and all later ones.

  cheer @1 (person :UInt32, serial :UInt32);
  # Counts each time that it runs, so it isn't idempotent.
}

interface Screen {
  show @0 (announcement :UInt32);
}

interface Room extends(Seat) {
  invite @0 (person :UInt32) -> (link :Text);
  revoke @1 (person :UInt32);
  announce @2 (announcement :UInt32);
  tallies @3 () -> (tallies :List(Tally));
  host @4 () -> (node :Text);
}

struct RoomState {
  announcement @0 :UInt32;
}

struct Tally {
  person @0 :UInt32;

  runs @1 :Data;
  # How often each of the person's cheers has run, by serial number.
}
