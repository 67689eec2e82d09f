@0xe4b7a9135c80d26f;
# What the holder of a saved reference can do with the references that it has saved in turn.

interface Origin @0x868a28362dfc1145 {
  # What Store.restore of saved.capnp returns has this interface, too.

  revoke @0 (digest :Data) -> ();
  # Revokes a reference that was saved by this one, directly or indirectly. digest is the SHA-256 digest of its secret. Succeeds if there is no
  # such reference.
}
