@0xe6b07c3a91d45f28;

interface Factory {
  one @0 (how :Text) -> (task :Task);
  many @1 (count :UInt32) -> (tasks :List(Task), label :Text);
  take @2 (task :Task);
}

interface Task {
  ping @0 ();
}

struct State {
  spawned @0 :UInt32;
}
