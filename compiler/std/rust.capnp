@0x83b3c14c3c8dd083;
# The annotations for Rust. The first three have the ids that the plugin of capnproto-rust looks for.

annotation name @0xc2fe4c6d100166d0 (*) :Text;
annotation parentModule @0xabee386cd1450364 (*) :Text;
annotation option @0xabfef22c4ee1964e (*) :Void;

# These only let the schemas of its forks compile.
annotation crate @0xf1e3d5c7b9a04826 (*) :Text;
annotation imports @0x97b5d3f1e8c0a246 (*) :List(Import);

struct Import {
  path @0 :Text;
  crate @1 :Text;
}
