@0xd7c3a91e5b20f486;
# A report service. The front end has the store open a source, and passes that and the client's reader on to a worker.

struct Query {
  items @0 :UInt32;
  itemBytes @1 :UInt32;
  pauseMs @2 :UInt32;
}

interface Front { fetch @0 (query :Query, to :Reader); }
interface Reader { add @0 (item :Data) -> stream; }
interface Store { open @0 () -> (source :Source); }
interface Source { load @0 () -> (data :Data); }
interface Worker { render @0 (query :Query, source :Source, to :Reader); }
