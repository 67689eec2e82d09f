@0xd3b7e41c96a8f052;

interface Account {
  charge @0 (cents :Int64);
  owed @1 () -> (cents :Int64);
}

struct AccountState {
  cents @0 :Int64;
}

interface Invoice {
  issue @0 (customer :Text, cents :Int64, dueInSeconds :UInt32);
}

struct InvoiceState {
  customer @0 :Text;
  cents @1 :Int64;
  isCharged @2 :Bool;
}
