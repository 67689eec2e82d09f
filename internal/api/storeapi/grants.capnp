@0xc7a1d54e92b3f608;
# Grants: revocable rights that are stored in their durable objects. A token is a GrantToken, as grants.go encodes it.

using Saved = import "saved.capnp";

struct Grant {
  # An entry on disk: a value in a reserved collection of its object.

  terms @0 :Saved.Terms;
  created @1 :Int64;
  # In nanoseconds since 1970.
  digest @2 :Data;
  # The SHA-256 digest of the public key that the link's secret generates.
  name @3 :Data;
  # Empty for a derived link.
  origin @4 :Data;
  # The row of the link that it was derived from. Empty for the object's own grant, the root of its family.
  root @5 :Data;
  # The root's digest, which tells it from a later grant with the same name. Empty for the root itself.
}

struct ListedGrant {
  id @0 :Data;
  # The name of a root, and otherwise the row in hexadecimal.
  origin @1 :Data;
  # The id of the link that it was derived from, or empty.
  terms @2 :Saved.Terms;
  created @3 :Int64;
  holders @4 :List(Text);
  isDamaged @5 :Bool;
}

interface Grants {
  # What programs outside the cluster find as "saved@grants", at any node that links package saved.

  open @0 (token :Data, key :Data, signature :Data, isLive :Bool) -> (object :Capability);
  # Returns the object of a grant. signature is over "vatwork/1 grant:" and the caller's vat id, by the Ed25519 key whose digest is in the token.
  # So it is useless to any other vat. If isLive is set, this node forwards the calls, and otherwise the object's current node does.
}

interface GrantOrigin {
  # Like Origin of origin.capnp, for the object of a grant. It is another interface, because a store would take a token for the digest of a
  # reference that is already gone.

  revoke @0 (token :Data) -> ();
}
