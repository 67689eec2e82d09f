@0xc58e2b7a41d9f306;

interface Shop {
  place @0 (item :Text) -> (order :Order);
}

interface Order {
  confirm @0 ();
}

interface Log {
  write @0 (line :Text) -> stream;
}

interface Editor {
  edit @0 (change :Text, log :Log) -> (answer :Text);
}

interface Opener {
  open @0 (log :Log) -> (order :Order);
}

interface Admin {
  shutdown @0 ();
}

interface Cents {
  cents @0 () -> (cents :Int64);
}

interface Dollars {
  dollars @0 () -> (dollars :Float64);
}

interface Desk {
  ask @0 (question :Text) -> (answer :Text);
}

interface Users {
  get @0 () -> (user :User);
}

interface Logins {
  get @0 () -> (name :Text, hash :Text);
}

struct User {
  name @0 :Text;
  hash @1 :Text;
}
