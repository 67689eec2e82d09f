@0x9a41f56f797eec3c;
# The interfaces that the benchmarks call. Alice calls and measures, Bob is the broker, and Carol is the host.

interface Echo {
  echo @0 (data :Data) -> (data :Data);
  # Returns data.

  push @1 (data :Data) -> stream;
  # Ignores data.

  compute @2 (microseconds :UInt32) -> ();
  # Computes for that long.
}

interface Peer extends(Echo) {
  # The bootstrap of a vat, which is an Echo itself. A broker passes on objects of its host.

  get @0 (source :Source) -> (echo :Echo, left :UInt32);
  # Returns an object, and how many are left in stock.

  stock @1 (count :UInt32) -> ();
  # Fetches new objects from the host, until count of them are in stock.

  bla @2 (number :UInt32) -> (bla :Bla);
  # Returns a Bla if number is 0. Otherwise, it returns a promise for that of the host.

  fulfill @3 (number :UInt32) -> ();
  # Resolves the promise with that number.

  subscribe @4 (to :Echo) -> ();
  # Calls the subscriber once, and then stays open without sending anything.

  foo @5 () -> (link :Link);
  # Returns the first link of a chain, which is the host's, and always the same.
}

interface Link {
  # Like Bla and Bar, but no vat returns early for it.

  bar @0 (text :Text) -> (link :Link);
  # Returns a new Link.

  creek @1 (text :Text) -> (text :Text);
  # Returns text.
}

enum Source {
  new @0;     # a new object of this vat
  stock @1;   # one from the stock, which must not be empty
  host @2;    # the bootstrap of the host
  copies @3;  # an object of the broker that forwards its calls to the host, and copies the results
  tails @4;   # the same with tail calls
}

interface Bla {
  bar @0 (text :Text) -> (bar :Bar);
  # Returns a new Bar. The results are a capability only, so an early return is possible.
}

interface Bar {
  creek @0 (text :Text) -> (text :Text);
  # Returns text and the text of the call that returned this Bar.
}

interface Counter {
  # An actor. Each of its messages has one number.

  add @0 (n :UInt32) -> ();
  total @1 (plus :UInt32) -> (total :UInt32);

  pass @2 (hops :UInt32) -> ();
  # Sends the message on to the next actor of a ring, until no hops are left.
}

interface Log extends(Counter) {
  write @0 (line :Text) -> ();
  # Adds the length of line to the total.
}

struct Item {
  id @0 :UInt64;
  price @1 :Float64;
  name @2 :Text;
}

interface Basket extends(Counter) {
  put @0 (items :List(Item)) -> ();
  # Adds the number of items to the total.
}

interface Counters {
  spawn @0 () -> (counter :Counter);
}

interface Inbox {
  # Counts its messages and stream items.

  note @0 (data :Data) -> ();
  meet @1 (a :Inbox, b :Inbox, c :Inbox) -> ();
  item @2 (data :Data) -> stream;
  count @3 () -> (count :UInt32);
}
