@0xc9e35b7a18f4d620;

interface User {
  read @0 () -> (state :UserState);
  setEmail @1 (address :Text, token :Text, number :UInt64);
  delete @2 ();
  nextNumber @3 () -> (number :UInt64);
}

struct UserState {
  email @0 :Text;
  token @1 :Text;
  number @2 :UInt64; # of the claim for email
  claims @3 :UInt64;
}

interface Email {
  claim @0 (user :Text);
  release @1 (token :Text);
}

struct EmailState {
  user @0 :Text;
  token @1 :Text;
}

interface Eraser {
  erase @0 ();
}

struct Empty {}

interface Session {
  touch @0 ();
}

struct SessionState {
  end @0 :Int64;
}

interface Digest {
  schedule @0 (next :Int64);
  cancel @1 ();
}

struct DigestState {
  next @0 :Int64;
}

interface Account {
  add @0 (cents :Int64);
  read @1 () -> (cents :Int64);
}

struct AccountState {
  cents @0 :Int64;
}

interface Tenant {
  submit @0 (job :Text);
  done @1 ();
}

struct TenantState {
  running @0 :UInt32;
  waiting @1 :List(Text);
}

interface Job {
  run @0 (tenant :Text);
}
