@0xd3a1c57e90b24f61;

interface Worker {
  # A durable object, or the actor that takes a burst of calls.

  start @0 (job :Int64, lane :Int64);
  handle @1 (job :Int64, item :Int64, payload :Data);
}

interface Ledger {
  # Takes the reports of timers and Shutdown methods.

  record @0 ();
}

interface Cart {
  # Takes an order, which it passes on without waiting. Its caller ignores the receipt.

  order @0 () -> (receipt :Ledger);
}

interface Ticker {
  publish @0 ();
  subscribe @1 (listener :Listener);
}

interface Listener {
  tick @0 (published :Int64);
}

struct State {
  changed @0 :Int64;
}
