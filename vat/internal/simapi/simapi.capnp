@0xb7a1c93d5e2f4086;
# The interface of the simulation's objects. Its methods share structs, because capnpc-go writes much code for each.

using import "/testapi/testapi.capnp".Nothing;
using Go = import "/go.capnp";
$Go.package("simapi");
$Go.import("github.com/vatwork/vatwork/vat/internal/simapi");

interface Node {
  # An object of a vat that holds capabilities, hands them on, and records who calls it.
  #
  # Each capability has a height: a bound on the numbers of the promises that it can ever lead to. A promise
  # resolves to what is lower than itself, so that no promise ever leads to itself.

  note @0 (ref :UInt32, seq :UInt32, mood :Mood) -> Nothing;
  # Records that it was called: the seq-th call on the reference ref.

  enum Mood {
    plain @0;
    slow @1;     # lets the next call begin, and takes its time
    panics @2;
    fails @3;
  }

  give @1 Reference -> Nothing;
  # The vat of the object holds node from then on.

  take @2 Reference -> Reference;
  # Something that the vat holds, or null if it holds nothing of that height.

  pass @3 Reference -> Reference;
  # Its argument.

  make @4 Nothing -> Reference;
  # A new object.

  late @5 Reference -> Reference;
  # A promise of that height, which is resolved some time after the call has returned.

  slow @6 Reference -> Reference;
  # As take, but it takes its time.

  front @7 Reference -> Reference;
  # A new object that answers each call with a tail call of node.
}

struct Reference {
  node @0 :Node;
  height @1 :UInt64;
  # Of node for give, and of the result for take, late and slow.
}
