@0xb6e2d94a71c83f05;

interface BobAPI {
  foo @0 () -> (capBla :CapBla);
}

interface CapBla {
  bar @0 (barArg :Text) -> (capBar :CapBar);
}

interface CapBar {
  creek @0 (creekArg :Text) -> (creekResult :Text);
}
