@0xd023d5f61027119f;
# What the vats of a cluster send each other by memberlist.
#
# A vat in another language joins a cluster by speaking memberlist (protocol version 2, label "vatwork/1"). The
# metadata of its member is an Announcement. User messages and the user state of a full exchange are Messages.
# All are in the standard stream framing. The payload of an answer to a probe is the id of the vat, as in signatures.

using Net = import "/internal/base/vatnet/vatnet.capnp";

struct Announcement {
  # A vat's statement of where it is. At most 512 bytes.

  vat @0 :Net.VatId;
  # The speaker. Either all vats of a cluster have keys, or all have plain names.

  addresses @1 :List(Text);
  # Where the vat listens, each as "network!address", the best first. At most 16, of at most 128 bytes
  # each. Empty for a vat that only dials.

  seq @2 :UInt64;
  # Grows with each start of the vat. Of two announcements the one with the greater number counts. Two
  # different ones with the same number are a fault, and the first stays.

  signature @3 :Data;
  # Ed25519, 64 bytes, by the key in `vat`. Empty for a plain vat. It covers these bytes, where a text is
  # its length in bytes as 32 bits, little endian, and then its UTF-8, with no terminator:
  #
  #   text      "vatwork/gossip/1"
  #   text      the member's name in memberlist
  #   text      the member's gossip address in memberlist, as "127.0.0.1:7946" or "[::1]:7946"
  #   text      the vat, as "ed25519:" and the key in 64 lower-case hexadecimal digits
  #   64 bits   seq, little endian
  #   32 bits   the number of addresses, little endian
  #   text      each address
  #   64 bits   started, little endian, unless it is 0
  #
  # The signature covers name and gossip address, which are not in this struct. So no other member can repeat
  # the announcement as its own, or keep a vat alive at a place where it is not.

  started @4 :UInt64;
  # 0 in the first announcement of a run, later the seq of that first one. A vat announces itself again when it
  # meets a copy of itself, that is, another process with the same key. The copy with the smaller number stays.

  revision @5 :UInt8;
  # Rises with each release, so that members can refuse one that is too old. 40003adb announces 2, and later commits 3.
  # The signature doesn't cover it.
}

struct Expulsion {
  # A member's decision that a vat is no longer served in this cluster, or is served again. Of two decisions about
  # a vat the one with the greater stamp counts.

  vat @0 :Net.VatId;
  by @1 :Net.VatId;
  # The member that decided. It cannot readmit itself.

  stamp @2 :UInt64;
  # Nanoseconds since 1970 by the clock of `by`. At most 48 hours ahead of the reader's clock.

  readmitted @3 :Bool;

  reason @4 :Text;
  # At most 128 bytes.

  signature @5 :Data;
  # Ed25519, 64 bytes, by the key in `by`. Empty for a plain vat. It covers, as above:
  #
  #   text      "vatwork/expulsion/1"
  #   text      vat
  #   text      by
  #   64 bits   stamp
  #   8 bits    1 if readmitted, else 0
  #   text      reason
}

struct Copy {
  # A second process with the key of the receiver. A member that hears of one tells the first process, to which
  # memberlist does not gossip the news: the two may have one name.

  name @0 :Text;
  gossip @1 :Text;
  # Of the member in memberlist, as in the signature of its announcement.

  announcement @2 :Data;
  # An Announcement.
}

struct Goodbye {
  # A vat's statement that it leaves the cluster in good order. Others can have its name at once. memberlist's own
  # message does not suffice, since any member can send it about any other one.

  vat @0 :Net.VatId;

  seq @1 :UInt64;
  # Of the latest announcement of the vat. The goodbye means nothing for a later run.

  signature @2 :Data;
  # Ed25519, 64 bytes, by the key in `vat`. Plain vats send no goodbye, as they do not hold names. It covers, as above:
  #
  #   text      "vatwork/goodbye/1"
  #   text      vat
  #   64 bits   seq
}

struct Departure {
  # A vat that left less than 30 seconds ago. It may still be finishing its calls, so the reader treats it as a former
  # member, even if it has joined since.

  name @0 :Text;
  gossip @1 :Text;
  announcement @2 :Data;
  # As in Copy.

  age @3 :UInt32;
  # Milliseconds since it left.
}

struct Clock {
  # The sender's wall clock. The reader only logs a large difference from its own.

  name @0 :Text;
  # Of the sender in memberlist.

  time @1 :Int64;
  # Milliseconds since 1970.
}

struct Message {
  expulsions @0 :List(Expulsion);
  # At most 256.

  copy @1 :Copy;
  # Null if there is nothing to tell.

  goodbye @2 :Goodbye;
  # Null if there is nothing to tell. A member passes on what is news to it.

  departures @3 :List(Departure);
  # At most 64, and only in a full exchange.

  clock @4 :Clock;
  # Only in a full exchange.
}
