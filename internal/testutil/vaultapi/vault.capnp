@0xd4c81f7a3e96b025;
# A vault whose allowed methods try every way to hand out the whole vault. Tests narrow it to Window, and try to call open.

interface Window {
  look @0 (number :UInt32) -> (count :UInt32);
  # Records number, and returns how many numbers there are.

  itself @1 () -> (vault :Window);
  hidden @2 () -> (anything :AnyPointer);
  # Returns the vault in a list.

  later @3 () -> (vault :Window);
  # Returns a promise for the vault.

  early @4 () -> (vault :Window);
  # Returns the vault early, and then waits for the end of its context.

  next @5 () -> (vault :Window);
  # Ends in a tail call of itself on the next vault.

  visit @6 (visitor :Visitor) -> ();
  # Passes the vault to visitor, and keeps visitor.

  echo @7 (window :Window) -> (window :Window);
  openOther @8 (other :Window) -> ();
  # Calls open on other.

  wait @9 (isDeaf :Bool) -> ();
  # Waits for the end of its context, or else for the test.

  waitNext @10 (isDeaf :Bool) -> ();
  # Ends in a tail call of wait on the next vault.
}

interface Vault extends(Window) {
  open @0 () -> ();
}

interface Visitor {
  meet @0 (vault :Window) -> ();
}
