@0xc9e35b7a18f4d620;

interface User {
  read @0 () -> (state :UserState);
  setEmail @1 (address :Text, token :Text);
  delete @2 ();
}

struct UserState {
  email @0 :Text;
  token @1 :Text;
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
  start @0 (first :Int64);
}
