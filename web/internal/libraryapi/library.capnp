@0xc2ed1bd2f5e1a6c7;
# What the tests of package web call from a page.

using Go = import "/go.capnp";
$Go.package("libraryapi");
$Go.import("github.com/vatwork/vatwork/web/internal/libraryapi");

enum Size { small @0; medium @1; large @2; }

struct Shape {
  name @0 :Text = "unnamed";
  union {
    point @1 :Void;
    circle @2 :Float64;
    rectangle :group {
      width @3 :Float64;
      height @4 :Float64 = 1;
    }
    polygon @5 :List(Float64);
  }
  fill :union {
    none @6 :Void;
    color @7 :Text;
  }
  inside @8 :Shape;
}

struct Everything {
  bool @0 :Bool;
  int8 @1 :Int8;
  int16 @2 :Int16;
  int32 @3 :Int32;
  int64 @4 :Int64;
  uint8 @5 :UInt8;
  uint16 @6 :UInt16;
  uint32 @7 :UInt32 = 7;
  uint64 @8 :UInt64;
  float32 @9 :Float32;
  float64 @10 :Float64;
  text @11 :Text;
  data @12 :Data;
  size @13 :Size;
  shape @14 :Shape;
  bools @15 :List(Bool);
  int64s @16 :List(Int64);
  float64s @17 :List(Float64);
  texts @18 :List(Text);
  datas @19 :List(Data);
  sizes @20 :List(Size);
  shapes @21 :List(Shape);
  table @22 :List(List(Int32));
  toString @23 :Text;
}

interface Library {
  echo @0 (value :Everything) -> (value :Everything);
  add @1 (a :Int32, b :Int32) -> (sum :Int32);
  divide @2 (a :Int64, b :Int64) -> (quotient :Int64, remainder :Int64);
  nothing @3 () -> ();
  open @4 (name :Text) -> (book :Book);
  # Takes as long as the test wants.
  find @5 (name :Text) -> (book :Book, pages :UInt32);
  all @6 () -> (books :List(Book));
  subscribe @7 (reader :Reader) -> ();
  # Tells reader some titles in order.
  keep @8 (reader :Reader) -> ();
  # Tells reader a title after it has returned, until that fails.
  inspect @9 (inspector :Inspector) -> (report :Text);
  swap @10 (book :Book) -> (book :Book);
  compare @11 (a :Book, b :Book) -> (same :Bool);
  fail @12 (text :Text, how :Text) -> ();
  any @13 (value :AnyPointer, object :Capability) -> (value :AnyPointer, object :Capability);
  write @14 (data :Data) -> stream;
  copy @15 (to :Notebook, isTorn :Bool) -> ();
  # Writes three lines, and fails after them if isTorn is true.
}

interface Notebook {
  write @0 (line :Text) -> stream;
  done @1 () -> ();
}

interface Book {
  title @0 () -> (title :Text);
  write @1 (text :Text) -> ();
  read @2 () -> (text :Text);
}

interface Reader {
  tell @0 (title :Text) -> ();
}

interface Inspector {
  look @0 (title :Text) -> (remarks :List(Text));
  rate @1 (title :Text) -> (stars :UInt8, book :Book);
}

interface Shelf $Go.name("bookShelf") {
  interface Label $Go.name("urlLabel") {}
  # In Go, this is a BookShelfURLLabel.
}

interface Shop { interface Desk {} }
interface ShopDesk {}
# In Go, one of them is a ShopDesk_.

struct Tree { children @0 :List(Tree); }

interface Archive {
  # Takes and returns large values.
  numbers @0 (count :UInt32) -> (name :Text, values :List(UInt8));
  text @1 (length :UInt32) -> (text :Text);
  count @2 (text :Text, values :List(UInt8), shapes :List(Shape), readers :List(Reader)) -> (count :UInt32);
  # Returns the sum of the lengths.
  hold @3 (text :Text, values :List(UInt8), shapes :List(Shape), readers :List(Reader)) -> (text :Text);
  # Returns text once the test allows it.
  tree @4 (tree :Tree) -> (tree :Tree);
  shape @5 Shape -> Shape;
}
