@0xd4b7e29a61c3f058;
# What members tell each other about the owners of file-backed kinds.

using Go = import "/go.capnp";
$Go.package("owners");
$Go.import("github.com/vatwork/vatwork/internal/node/owners");

interface Owners {
  # The bootstrap capability that a member gets from a node has this interface, too.

  list @0 () -> (entries :List(Entry));
  # Returns all entries that the node knows.

  tell @1 (entries :List(Entry));
  # Adds the entries that are newer than the node's own. Fails if the caller is not a member.
}

struct Entry {
  kind @0 :Text;
  owner @1 :Text;        # a vat id
  name @2 :Text;         # the owner's member name, for messages
  stamp @3 :UInt64;      # Of two entries for a kind, the one with the greater stamp is newer.
  forgotten @4 :Bool;    # An operator has said that this node is no longer the owner.
}
