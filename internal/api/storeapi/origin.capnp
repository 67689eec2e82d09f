@0xe4b7a9135c80d26f;
# What the holder of a saved reference can do with the references that it has saved in turn.

interface Origin @0x868a28362dfc1145 {
  # What Store.restore of saved.capnp returns has this interface, too.

  revoke @0 (digest :Data) -> ();
  # Revokes a reference that was saved by this one, directly or indirectly. digest is the SHA-256 digest of its secret. Succeeds if there is no
  # such reference.
}

interface Links {
  # What a store offers the other members of its cluster. It is published as "saved@KEY", and in the group "saved@any".

  invite @0 (guest :Text, proof :Data) -> (group :Data);
  # Fails unless the vat guest may come in with the digest proof. Guests of one group share their limits.

  untilEnded @1 (guest :Text, proof :Data) -> ();
  # Returns when that guest has to leave.

  save @2 (kind :Text, key :Text, terms :import "saved.capnp".Terms) -> (uri :Text);
  # Saves a reference to an object by key.

  revoke @3 (digest :Data) -> ();
  # Revokes such a reference.

  revokeAll @4 (kind :Text, key :Text) -> ();
}
