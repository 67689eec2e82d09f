@0xa85d30c7f1e6492b;

interface Reader { line @0 (n :UInt32) -> stream; }

interface Job { log @0 (from :UInt32, reader :Reader); }

interface Scheduler {
  register @0 (name :Text, job :Job);
  get @1 (name :Text) -> (job :Job);
}
