@0xc5e1a90b7d3f4268;

interface Box {
  put @0 (data :Data); # takes the box's delay
  push @1 (data :Data) -> stream; # does, too
  get @2 (size :UInt32) -> (data :Data);
  keep @3 (box :Box);
  make @4 (afterMillis :UInt32, padding :Data) -> (box :Box);
}
