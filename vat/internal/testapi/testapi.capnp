@0xc0e1d2f3a4b59687;
# The interface of the engine's own tests, and of those against other implementations. Its methods share structs,
# because capnpc-go writes much code for each.

using Go = import "/go.capnp";
$Go.package("testapi");
$Go.import("github.com/vatwork/vatwork/vat/internal/testapi");

interface Probe {
  # An object that does one small thing for each thing that a test wants to see. Each test implements the methods that it calls.

  note @0 (from :UInt32, n :UInt32) -> Nothing;
  # Records that it was called.

  echo @1 Content -> Content;
  # Returns data. If probe is set, it does so with a tail call of echo on probe.

  self @2 Nothing -> Reference;
  # Another capability for itself, to pipeline on.

  keep @3 Reference -> Nothing;
  # Holds its argument from then on.

  kept @4 Nothing -> Reference;
  # What it holds.

  fail @5 (type :UInt16, reason :Text) -> Nothing;
  # Fails with an exception of the type.

  wait @6 Nothing -> Reference;
  # Returns what it holds when the test says so, or fails when the call is canceled.

  write @7 (n :UInt32) -> stream;
  # Records n, or fails if n is 0.

  pass @8 Reference -> Reference;
  # Returns its argument.

  callBack @9 (probe :Probe, from :UInt32, n :UInt32) -> Nothing;
  # Calls note on probe, and returns when that has.

  many @10 Group -> Group;
  # Returns its arguments.

  notes @11 Nothing -> (notes :List(UInt32));
  # What note and write have recorded so far, in the order of the calls.

  make @12 Nothing -> Group;
  # A new Probe that records for itself, in nested.

  twice @13 Nothing -> Group;
  # One new Probe, twice in probes.

  promise @14 Nothing -> Reference;
  # Returns at once, with a promise that settle resolves.

  settle @15 Reference -> Nothing;
  # Resolves all promises that were given out: to the argument or, if that is null, to the error "denied".

  hang @16 Reference -> Reference;
  # Calls note(1) on the argument, and does not return before it is canceled. Then it calls note(2).
}

struct Nothing {}

struct Reference {
  probe @0 :Probe;
}

struct Content {
  data @0 :Data;
  probe @1 :Probe;
}

struct Group {
  probes @0 :List(Probe);
  nested @1 :Nested;

  struct Nested {
    text @0 :Text;
    probe @1 :Probe;
    nested @2 :Nested;
  }
}
