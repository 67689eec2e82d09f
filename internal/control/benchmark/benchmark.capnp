@0xc7d41e9a63b0f258;
# The handoff benchmark of `vatnode bench handoff`.

using Go = import "/go.capnp";
$Go.package("benchmark");
$Go.import("github.com/vatwork/vatwork/internal/control/benchmark");

interface Member {
  # The directory of names has this interface, too, if its caller is a member.

  newTarget @0 () -> (target :Target);
  # Makes an object at the host.

  newBroker @1 (host :Text) -> (broker :Broker);
  # Makes a broker at the introducer, for objects of the vat with the id host.
}

interface Target {
  echo @0 (data :Data) -> (data :Data);
}

interface Broker {
  get @0 () -> (target :Target, index :UInt32);
  # Hands off one of the host's objects.

  proxy @1 () -> (target :Target);
  # Returns a reference to one of them whose calls and results go through the introducer.
}

interface Run {
  # A benchmark at the recipient.

  measure @0 (operation :Operation, callers :UInt16, nanoseconds :UInt64) -> (result :Result);
  # Repeats an operation for that long. Canceling the call stops it.
}

enum Operation {
  handoff @0;     # asks the broker for a reference, calls it once, and releases it
  directCall @1;  # calls a reference that was handed off
  proxiedCall @2; # calls a reference through the introducer
}

struct Result {
  count @0 :UInt64;
  nanoseconds @1 :UInt64; # of all operations together, by the wall clock
  p50 @2 :UInt64;         # of one operation, in nanoseconds
  p99 @3 :UInt64;
}
