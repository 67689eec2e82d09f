@0xd4a1c7e93b5f6082;
# A race to 21: the players add 1, 2 or 3 to a total, and whoever reaches 21 wins.

interface Lobby {
  match @0 (name :Text) -> (match :Match);
  # Returns the match with this name, and opens it if there is none.
}

interface Arena {
  # Each node that hosts matches has one.

  open @0 (name :Text) -> (match :Match);
}

interface Match {
  join @0 (name :Text, player :Player) -> (seat :Seat);

  spectate @1 (spectator :Spectator) -> ();
  # Runs until the match ends.
}

interface Player {
  seated @0 (node :Text) -> ();
  # Says which node hosts the match.
}

interface Spectator {
  see @0 (event :Text) -> ();
}

interface Seat {
  move @0 (steps :UInt8) -> (total :UInt8);
  hint @1 () -> (steps :UInt8);
}

interface Board {
  move @0 (player :Text, steps :UInt8) -> (total :UInt8);
  total @1 () -> (total :UInt8);
}

interface Clock {
  reset @0 () -> ();
  # Starts the time for the next move.
}

interface Bot {
  suggest @0 (total :UInt8) -> (steps :UInt8);
}
