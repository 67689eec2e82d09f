@0xe5a1c94b70d3f826;
# The directory of names. Each node of a cluster offers it as its bootstrap capability.
#
# One node holds a name, and all know it. A capability that is looked up is handed off: calls on it go to its host,
# whichever node has answered the look-up.

using Go = import "/go.capnp";
$Go.package("directoryapi");
$Go.import("github.com/vatwork/vatwork/internal/api/directoryapi");

interface Directory {
  # The directory as one vat gets it, the publisher. A vat that passes it on lets others publish as itself.
  #
  # Calls fail as overloaded beyond the bounds that package names documents.

  publish @0 (name :Text, cap :Capability, role :Role) -> (publication :Publication);
  # Publishes cap under name, 1 to 128 bytes of printable text. Replaces what the publisher has published under that name
  # at this node. Fails if another vat has published it, or another node holds it.
  #
  # If role is not sole, the name is that of a group: other nodes can hold it, too, if their publishers also say so.
  #
  # Returns when all members that can be reached know the name. The name stays until it is withdrawn, also after the
  # publication is released.

  lookup @1 (name :Text, live :Bool, turn :UInt16) -> (cap :Capability, entry :Entry, host :Capability);
  # Fails if there is no such name. Fails as disconnected if its host, or the node that holds it, is gone.
  #
  # Of a group, returns the object that is for the caller. describe and watch choose the same one. A caller that wants to use
  # all active members asks with turn 0, 1, 2 and so on. After the last member comes the first one again.
  #
  # If live is set, host is for the node that has published cap as its own, unless that is the caller. Its method
  # Watched.untilBroken, of vatnet.capnp, returns when the node begins to stop. The caller then makes no new calls on cap,
  # and releases host when all earlier ones have arrived. The node waits for that, and then for these calls.

  describe @2 (name :Text) -> (entry :Entry);
  # Returns the entry of a name. Its state is absent if there is no such name.

  list @3 (after :Text) -> (entries :List(Entry), more :Bool, unheard :List(Text));
  # Returns names of all nodes in order, beginning with the first one greater than after. If there are more, another call
  # with the last of these names returns them. A group has an entry for each node that holds its
  # name, and all of them are in one answer. Names whose host is gone are listed for a while.
  # unheard names the live members that haven't told this node all their names, although it has asked them.

  watch @4 (name :Text, watcher :Watcher, turn :UInt16, moreTurns :UInt8) -> (watch :Watch);
  # Calls watcher with the entry of name, now and after each change. turn is as in lookup. Ends when the watch is released, or a call of the
  # watcher fails. Each call waits for the one before; changes in the meantime arrive as one.
  # The watch also covers the next moreTurns turns, up to 11, so one is enough for a caller that uses several members of a group.

  identify @5 () -> (id :Text, name :Text);
  # Returns the vat id and the member name of this node.

  withdraw @6 (name :Text);
  # Ends what the publisher has published under name at this node. Succeeds if there is no such name. Fails if another vat
  # has published it, or another node holds it.
}

interface Publication {
  # The right to change a published name. Releasing it withdraws nothing.

  replace @0 (cap :Capability);
  # Publishes another capability under the name. Look-ups find the old or the new one at any moment.

  withdraw @1 ();
  # Returns when all members that can be reached know that the name is withdrawn.

  ended @2 () -> (why :Text);
  # Returns when the publication has lost the name: it was withdrawn, its host was gone for too long, or a vat in the
  # other half of a partition had published it earlier.
}

interface Watcher {
  changed @0 (entry :Entry, more :List(Entry));
  # more has the entries for moreTurns. It is shorter if the turns come round to entry again.
}

interface Watch {
  # Releasing it ends a watch.
}

struct Entry {
  name @0 :Text;
  state @1 :State;
  holder @2 :Text;       # the id of the node that holds the name
  holderName @3 :Text;   # its member name
  publisher @4 :Text;    # the id of the vat that published the name
  stamp @5 :UInt64;      # when it was first published, in nanoseconds since 1970 by the holder's clock
  version @6 :UInt64;    # grows with each change of a name at its holder
  why @7 :Text;          # the reason, if the state is gone
  role @8 :Role;

  enum State {
    absent @0;   # there is no such name
    live @1;     # its host can be called
    gone @2;     # its host, or the node that held it, is gone
  }
}

enum Role {
  # What a publication is for its name.

  sole @0;      # it has the name alone
  active @1;    # one of a group, which share the callers
  standby @2;   # one of a group, which is called while no active one is alive
}

interface Peer extends(Directory) {
  # The directory as another node gets it. Its methods fail if the caller is not a member of the cluster, except get.

  claim @0 (name :Text, stamp :UInt64, shared :Bool) -> (free :Bool, reason :Text);
  # Asks whether the caller may publish name. It may not if this node holds the name, or claims it with a smaller stamp. If
  # the stamps are equal, the smaller id wins. A claim of this node that loses is given up.
  # If shared is set, the claim is for a group. It is free if this node has the name for a group, too.

  tell @1 (news :News, answer :Bool) -> (news :News);
  # Reports changes at the caller. If answer is set, returns all names that this node holds.

  get @2 (name :Text, live :Bool) -> (held :Bool, cap :Capability, host :Capability);
  # Returns the capability under a name that this node holds. live and host are as in lookup.
}

struct News {
  epoch @0 :UInt64;     # grows with each start of the node. Names of earlier epochs are withdrawn
  version @1 :UInt64;   # the greatest version of an entry at the node
  complete @2 :Bool;    # the node holds no other names
  entries @3 :List(Entry);
}
