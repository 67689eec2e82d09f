@0x9a944de3422c4be0;
# The interfaces of the actors in the standard workloads.

interface Skynet {
  run @0 (first :Int64, size :Int64) -> ();
  add @1 (sum :Int64) -> ();
}

interface Fibonacci {
  compute @0 (n :Int64) -> (value :Int64);
}

interface Peer {
  ping @0 (sender :Peer) -> ();
  pong @1 () -> ();
}

interface Waiter {
  hungry @0 (philosopher :Philosopher, seat :Int64) -> ();
  done @1 (seat :Int64) -> ();
}

interface Philosopher {
  eat @0 () -> ();
}

interface Account {
  transfer @0 (to :Account, amount :Int64) -> ();
  deposit @1 (amount :Int64) -> (balance :Int64);
}

interface Buffer {
  put @0 (producer :Producer, item :Int64) -> ();
  take @1 (consumer :Sink) -> ();
}

interface Producer {
  produce @0 () -> ();
}

interface Sink {
  receive @0 (value :Int64) -> ();
}

interface Feed {
  subscribe @0 (subscriber :Sink) -> ();
  count @1 () -> (subscribers :Int64);
  subscribeOneWay @2 (subscriber :Sink) -> ();
  publish @3 (value :Int64) -> ();
}

interface Holder {
  set @0 (holder :Holder) -> ();
  get @1 () -> (holder :Holder);
}

interface Coordinator extends(Sink) {
  run @0 () -> ();
}

interface Host extends(Feed) {
  hire @0 (coordinator :Sink) -> (worker :Sink);
  enlist @1 (receiver :Sink) -> ();
  sendAll @2 (value :Int64) -> ();
  pair @3 (player :Sink) -> (partner :Partner);
}

interface Partner {
  ping @0 (player :Int64) -> ();
  pingFrom @1 (player :Sink) -> ();
}
