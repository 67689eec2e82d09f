@0xe8bcbc2e175ead66;
# After a change, run "go generate".

interface Ballot {
  # What a voter's link allows.
  vote @0 (choice :UInt32) -> (votesLeft :UInt32);
  watch @1 (screen :Screen);
}

interface Poll extends(Ballot) {
  invite @0 (voter :Text) -> (link :Text);
  finish @1 ();
}

interface Screen {
  show @0 (tally :Tally);
}

struct Tally {
  choices @0 :List(Count);
  isFinal @1 :Bool;
}

struct Count {
  name @0 :Text;
  votes @1 :UInt32;
}
