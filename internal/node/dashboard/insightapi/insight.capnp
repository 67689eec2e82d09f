@0xb8e3f1a5c07d2946;
# What a node tells the live pages of other members of its cluster.

using Go = import "/go.capnp";
$Go.package("insightapi");
$Go.import("github.com/vatwork/vatwork/internal/node/dashboard/insightapi");

interface Insight {
  # The bootstrap capability that a member gets from a node has this interface, too, unless the node hides its activity. Calls of
  # vats that are no members fail.
  #
  # A node measures nothing until it is asked, and stops some time after. So the first answer may lack rates and round trips.
  # All lists and texts are bounded: see package dashboard.

  sessions @0 () -> (sessions :List(Session), failed :List(Text));
  # Returns the sessions with other members, the busiest first, and the ids of members that do not answer the node.

  handoffs @1 (after :UInt64) -> (records :List(Text), version :UInt64, now :Int64, open :List(Text));
  # Returns what the node has recorded of handoffs, as far as that has changed after a version, and the version for the next question.
  # What has changed first comes first, and there can be more after 20 records. A record is JSON: see toldRecord in package handoffs. now is
  # the node's clock, in nanoseconds since 1970. open lists the handoffs that the node still sees under way, by the beginnings of their nonces.

  references @2 () -> (references :List(Reference), hasMore :Bool);
  # Returns which vats can call the objects of the node. Those with names come first.

  objects @3 () -> (status :ObjectStatus);

  object @4 (kind :Text, key :Data) -> (state :ObjectState);
  # Looks at a durable object in one of the node's shards, without activating it.
}

struct Session {
  peer @0 :Text;            # a vat id
  isOpen @1 :Bool;          # the two can exchange messages
  sent @2 :Float32;         # calls a second to the peer, without those of pages
  received @3 :Float32;     # and from the peer
  roundTrip @4 :UInt64;     # in nanoseconds; 0: not known
  heardAgo @5 :UInt64;      # how long ago the peer has answered the node, in nanoseconds
}

struct Reference {
  holder @0 :Text;          # a vat id. Empty: a program without identity
  introducer @1 :Text;      # the id of the vat that has handed the reference over. Empty: the node has given it
  object @2 :Text;          # a name
  times @3 :UInt32;         # how many there are of the same kind
  grant @4 :Text;           # the name of the durable object's grant that it leads through, or empty
}

struct ObjectStatus {
  # What a node knows about its durable objects. It is empty if the node serves none.

  owners @0 :List(Text);            # the vat ids of the nodes that own shards
  shards @1 :List(UInt16);          # for each shard, its owner's position in owners, counted from 1, or 0 if it has no owner
  version @2 :UInt64;               # of the shards' assignment; it grows when a node takes shards
  databaseError @3 :Text;           # empty while the database works
  active @4 :UInt64;                # objects in memory
  maxActive @5 :UInt64;
  undelivered @6 :UInt64;           # messages from the node's objects
  messages @7 :List(StuckWork);     # the oldest stuck ones, oldest first
  reminders @8 :List(StuckWork);    # the same for overdue reminders
  isPartial @9 :Bool;               # the node has not read all of its messages and reminders yet
}

struct ObjectState {
  exists @0 :Bool;                  # it has been stored
  isActive @1 :Bool;                # it is in memory
  reminder @2 :Data;                # the name of its next reminder
  reminderAt @3 :Int64;             # in nanoseconds since 1970; 0 if it has none
}

struct StuckWork {
  # A durable message or a reminder.

  object @0 :Data;                  # the sender or the reminder's object, as KIND/KEY. A key can have any bytes
  receiver @1 :Data;                # of a message
  name @2 :Data;                    # of the method or reminder
  age @3 :Int64;                    # since it was sent or due, in nanoseconds
  isRunning @4 :Bool;
  queued @5 :UInt32;                # messages from the sender to the receiver, including this one
  failures @6 :UInt32;
  lastError @7 :Text;
  since @8 :Int64;                  # when it was sent or due, in nanoseconds since 1970, for a stable order
}
