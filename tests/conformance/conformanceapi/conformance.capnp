@0xd5a41c7e30b9f862;
# A workload sends numbered items. replyTo is null unless the receiver replies without looking up a name.

interface Echo {
  bounce @0 (item :UInt32, hops :UInt32, replyTo :Echo) -> (item :UInt32);
  # Calls the other side until no hops are left.
}

interface Receiver extends(Echo) {
  call @0 (item :UInt32, replyTo :Sender) -> (item :UInt32);
  tell @1 (item :UInt32, replyTo :Sender) -> ();
  stream @2 (item :UInt32, replyTo :Sender) -> stream;

  child @3 () -> (child :Receiver);
  subscribe @4 (subscriber :Receiver) -> ();

  written @5 () -> (items :List(UInt32));
  # Lists the items that a durable object has stored.
}

interface Sender extends(Echo) {
  run @0 () -> ();
  # Starts the sender's script.

  reply @1 (item :UInt32) -> ();
}

interface Front {
  get @0 (name :Text) -> (receiver :Receiver);
}

struct Empty {}
