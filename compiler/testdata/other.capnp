@0xe5d4c3b2a1908f02;

struct Used { unused @0 :Void; inner @1 :Outer.Inner; }
struct Outer { struct Inner {} struct Unused {} }
const seven :UInt8 = 7;
annotation note(*) :Text;
