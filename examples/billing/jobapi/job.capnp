@0xc78b9ab5d5ecf46a;
# The interfaces of the billing example, and what its nodes keep of each object.

interface Job {
  start @0 (cents :UInt64, seconds :Float64);
  # Starts a job that takes some time, and has a price. It can be called again.

  read @1 () -> (status :Status);
}

struct Status {
  # The recipe of a job, and the event for each change.

  state @0 :State;
  cents @1 :UInt64;
}

enum State {
  none @0;
  running @1;
  finished @2;
}

interface Office {
  watch @0 (viewer :Viewer);
  # Shows all jobs, and then each one that has changed, until the caller gives up.

  follow @1 (cursor :Text, to :Follower);
  # Passes on the events of all jobs after a cursor, until the caller gives up.
}

interface Follower {
  event @0 (key :Text, job :Status, cursor :Text);
}

interface Viewer {
  show @0 (key :Text, status :Status);
}

interface Books {
  read @0 () -> (balance :Balance);

  add @1 (event :Status, before :Text, after :Text);
  # Adds the price of a job if it has finished, and replaces the cursor. Fails as disconnected unless the books have the cursor before.
}

struct Balance {
  jobs @0 :UInt64;
  cents @1 :UInt64;
  cursor @2 :Text;
  # In the feed of all jobs: the sums have all events up to here.
}
