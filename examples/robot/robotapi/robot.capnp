@0xb7e3a1c95d20f468;
# The interfaces of the robot example.

interface View {
  position @0 () -> (meters :Int32);

  awaitMove @1 () -> ();
  # Returns when the robot has moved.
}

interface Robot extends(View) {
  move @0 (meters :Int32) -> ();
}

interface Company {
  # What a company offers to the others.

  lend @0 (robot :View) -> ();
}

struct Recipe {
  meters @0 :Int32;
}
