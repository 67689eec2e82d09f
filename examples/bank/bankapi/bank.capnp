@0xd93f5b7a41c6e208;
# The interfaces and the persisted state of the bank example.

interface Account {
  add @0 (cents :Int64) -> (balance :Int64);
  # Deposits money, or withdraws it if cents is negative. Returns the new balance in cents.
}

struct Balance {
  # The state of an account.

  dollars @0 :Float64;
  # Replaced by cents in release 2.

  cents @1 :Int64;
  hasCents @2 :Bool;
}

struct OldBalance {
  # Balance as release 1 knew it, for the upgrade test.

  dollars @0 :Float64;
}

struct Booking {
  # The event for each change of an account.

  cents @0 :Int64;
}

interface Ledger {
  start @0 ();
  # Makes the ledger follow the accounts from now on, on whichever node hosts it. It can be called again.

  read @1 () -> (totals :Totals);
}

struct Totals {
  # The state of the ledger.

  bookings @0 :UInt64;
  cents @1 :Int64;
  cursor @2 :Text;
}
