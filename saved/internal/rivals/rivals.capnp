@0xb6e4a1d93c7f2058;

interface Rival {
  # A node's Host has this interface, too. Only members of the cluster may call it.

  compare @0 () -> (isShared :Bool, store :Text);
  # Reports whether the caller is a member of this node's store, as read after the call has arrived. If it isn't, store describes
  # that store for people. Fails if the node can't tell.

  contest @1 (kind :Text, lastOwner :Text) -> (verdict :Verdict);
  # Tells a node that serves a kind from its file that the caller has objects of that kind, too. lastOwner is the node that last
  # served from the caller's file, or empty if the caller is serving them.
}

enum Verdict {
  keeps @0;
  # An operator has already chosen this node's file over that of lastOwner.
  yields @1;
  # Its file has no objects, so it has withdrawn all its kinds.
  contested @2;
  # It refuses calls until an operator has chosen.
}
