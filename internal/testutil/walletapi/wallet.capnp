@0xa6d41c83f07b59e2;

interface Wallet {
  pay @0 (to :Text, cents :Int64);
  credit @1 (from :Text, cents :Int64, serial :Int64);
  refund @2 (cents :Int64);
  read @3 () -> (funds :Funds);
  run @4 (script :Text);
  befriend @5 (other :Wallet);
}

struct Funds {
  cents @0 :Int64;
  sent @1 :Int64;
  received @2 :Int64;
  # How many messages the wallet has sent and received.
  misordered @3 :Int64;
  # Credits that came after a later one from the same sender, or twice.
}
