@0xc2d90f6b3a7e4815;
# Saved references: what the host of a store offers, and how a store keeps its entries.

using Go = import "/go.capnp";
$Go.package("storeapi");
$Go.import("github.com/vatwork/vatwork/internal/api/storeapi");

interface Store {
  # Published as "saved/KEY", where KEY is the public key of the store as in its URIs.

  prove @0 () -> (signature :Data);
  # Returns the store's signature (Ed25519, 64 bytes) over the 27 ASCII bytes "vatwork/1 saved references:" and the vat
  # id of the host as text. Whoever has a URI checks it before he sends the secret.

  restore @1 (secret :Data) -> (object :Capability);
  # Returns the object of a saved reference. Fails as failed if there is no such reference, if it was revoked or has expired,
  # or if it is for other vats than the caller. Fails as disconnected if the object cannot be had now.
  #
  # The object has the interface Persistent of persistent.capnp, too. Its save takes Terms as sealFor, or nothing, and returns
  # a URI, a Text, as sturdyRef. It also has the interface Origin of origin.capnp.
}

struct Terms {
  # What a saved reference is bound to.

  recipients @0 :List(Text);
  # The ids of the vats that may restore it. Empty: any vat that has the URI.

  expires @1 :Int64;
  # When it ends, in nanoseconds since 1970. 0: never.

  label @2 :Text;
  # A note for people: `vatnode saved list` shows it.

  methods @3 :List(Method);
  # What its holders may call. Empty: everything.
  #
  # A store that does not know this field would allow everything. So in entries and in calls of save, terms with methods have "narrowed " in
  # front of each recipient, or that text alone if there are none. Such a store then refuses them.
}

struct Method {
  interfaceId @0 :UInt64;
  ordinal @1 :UInt16;
  name @2 :Text;
  # For people, such as "View.status". Nothing is decided by it.
}

struct Reference {
  # An entry of a store: "r" and the SHA-256 digest of the secret.

  terms @0 :Terms;
  object @1 :Data;
  # The key of its object, without "o".

  created @2 :Int64;
  # In nanoseconds since 1970.

  origin @3 :Data;
  # The digest of the reference by which it was saved. It ends with that. Empty: the program that has the store saved it.

  root @4 :Data;
  # The digest of the first reference of that chain, which the program saved. Empty for that itself.
}

struct Object {
  # An entry of a store: "o", the time in nanoseconds since 1970 (8 bytes, big-endian), and 8 random bytes. After the last reference is gone it has "g" in place of
  # "o", until the program has cleaned up.

  kind @0 :Text;
  recipe @1 :Data;
  # A message of Cap'n Proto in the standard stream framing.

  key @2 :Text;
  # Of an object by key. Its entry is "o" and the first 16 bytes of the SHA-256 digest of kind, "/" and key. While
  # its other entries are being removed, this one is empty.

  isImplicit @3 :Bool;
  # An object by key has never set its recipe. The entry only names the object for its other entries and reminders.
}

interface Admin {
  # What `vatnode saved` uses, by the control socket of the node.

  list @0 (after :Data) -> (references :List(Listed), hasMore :Bool);
  # Returns the references whose digests are greater than after, in their order.

  revoke @1 (id :Text) -> (found :Bool);
  # Revokes a reference. id is its URI, or at least the first 8 hexadecimal digits of its digest. Fails if that fits several.
}

struct Listed {
  digest @0 :Data;
  reference @1 :Reference;
  kind @2 :Text;
  holders @3 :List(Text);
  # The ids of the vats that hold it at the moment, at most 64.
}
