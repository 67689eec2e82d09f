@0xc3f1b7a2d94e6815;
# Each message has a sequence, which names its sender and the reference that it uses, and a number in that sequence.

interface Receiver {
  call @0 (sequence :Text, number :UInt32) -> (number :UInt32);
  tell @1 (sequence :Text, number :UInt32) -> ();
  item @2 (sequence :Text, number :UInt32) -> stream;
}

interface Depot extends(Receiver) {
  # Every receiver but a Service also takes large messages.

  store @0 (sequence :Text, number :UInt32, data :Data) -> ();

  echo @1 (to :Receiver, sequence :Text, number :UInt32, data :Data) -> ();
  # Sends the data back with a one-way message.
}

interface Desk extends(Depot) {
  # A slow actor with a small mailbox, whose name moves.

  host @0 () -> (node :Text);
  subscribe @1 (listener :Listener) -> ();
}

interface Service extends(Receiver) {
  # The root of a supervision tree. It also receives messages itself.

  child @0 () -> (child :Receiver);
  # Spawns an actor that lives as long as the reference.

  pool @1 () -> (pool :Receiver);

  elsewhere @2 (node :Text) -> (child :Receiver);
  # Returns a child from the service of another node, which makes a three-party handoff.

  forward @3 (to :Receiver, sequence :Text, number :UInt32) -> ();
  # Calls a reference that the caller has passed.

  subscribe @4 (listener :Listener) -> ();
  # Delivers the ticks of a timer through a topic.

  fail @5 () -> ();
  # Panics, so that the tree restarts.
}

interface Listener {
  tick @0 (number :UInt32) -> ();
}

interface Journal {
  # A durable object.

  append @0 (line :Text) -> (position :UInt32);
  lines @1 () -> (lines :List(Text));

  remind @2 (line :Text, millis :UInt32) -> ();
  # Appends the line later.

  audit @3 (line :Text) -> ();
  # Appends the line to the audit journal with a nested call, and then to this one.

  send @4 (line :Text, to :Text) -> ();
  # Sends audit to another journal, as a durable message.

  check @5 (line :Text) -> ();
  # Changes the memory, waits for a check that may fail, and then appends the line.
}

struct JournalState {
  length @0 :UInt32;
}

struct Appended {
  line @0 :Text;
  position @1 :UInt32;
}
