@0xe1b6f03c7a94d825;
# Calls are numbered, so that their host notices repeated and reordered ones. Number 0 doesn't count.

interface Job {
  run @0 (n :UInt32, millis :UInt32, load :Data);
  add @1 (n :UInt32) -> stream;
  callBack @2 (n :UInt32, to :Job);
  spawn @3 (millis :UInt32) -> (job :Job);
}

interface Desk {
  register @0 (name :Text, job :Job);
  pick @1 (name :Text) -> (job :Job);

  # Tail calls to the named job.
  run @2 (name :Text, n :UInt32, millis :UInt32, load :Data);
  spawn @3 (name :Text, millis :UInt32) -> (job :Job);
}
