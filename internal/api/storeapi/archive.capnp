@0xd3a85c17e96b40f2;
# How vatnode exports and imports through a running node. Only the control socket offers this.

interface Archive {
  export @0 (first :UInt16, last :UInt16, to :Sink, kinds :List(Text)) -> ();
  # Writes a snapshot of some parts, in the format of package archive. If kinds is not empty, it may lack the rows of other kinds.

  put @1 (rows :List(Row)) -> ();
}

interface Sink {
  write @0 (data :Data) -> ();
}

struct Row {
  slot @0 :UInt16;
  key @1 :Data;
  value @2 :Data;
  isRemoved @3 :Bool;
}
