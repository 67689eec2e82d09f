@0xd752f8cb0978baac;
# What the schema of another package uses.

struct Color {
  red @0 :UInt8;
  green @1 :UInt8;
  blue @2 :UInt8;
  alpha @3 :Float32 = 1;
}

enum Size { small @0; medium @1; large @2; }

interface Lamp {
  switch @0 (on :Bool) -> (wasOn :Bool);
}

const white :Color = (red = 255, green = 255, blue = 255);
