@0xb7c41e9a52d6f083;
# Indexes over durable objects. Package indexapi defines positions, terms and the keys of entries.

struct IndexRequest {
  kind @0 :Text;
  index @1 :Text;
  version @2 :Int64;
  from @3 :Data;
  to @4 :Data;
  # Selects the positions that are at least from and less than to.
  descending @5 :Bool;
  limit @6 :UInt16;
}

struct IndexPage {
  readyShards @0 :UInt16;
  # The other fields are empty unless the index is complete in all shards.
  rows @1 :List(IndexRow);
  hasMore @2 :Bool;
  sample @3 :Data;
  # The position of any row in the index, which shows the types of its keys.
  failure @4 :Text;
  # The error for one of the objects on which the index function fails.
}

struct IndexRow {
  position @0 :Data;
  key @1 :Data;
  # The object's key. It is empty if the object's entry is damaged.
  recipe @2 :Data;
}

struct IndexStatus {
  name @0 :Text;
  version @1 :Int64;
  isDeclared @2 :Bool;
  # Whether the answering node declares this version.
  readyShards @3 :UInt16;
  sample @4 :Data;
  failure @5 :Text;
}

struct IndexMark {
  # An entry on disk: a kind's indexes in one shard, as of a term.

  term @0 :Text;
  indexes @1 :List(MarkedIndex);
  stride @2 :Int64;
  # Of the program that wrote the mark, or 0.
  tables @3 :Text;
  # See indexapi.Marks.
}

struct MarkedIndex {
  name @0 :Text;
  version @1 :Int64;
  isComplete @2 :Bool;
}

struct RowList {
  # An entry on disk: the keys of an object's rows and notices, without the kind's prefix and the object's ID.

  keys @0 :List(Data);
}
