@0xe4b19c7a52d80f63;

interface Reader { line @0 (text :Text) -> stream; }

interface Job { run @0 (log :Reader); } # returns when the job has ended

interface Runner { reserve @0 (target :Text) -> (job :Job); } # a worker, or the scheduler in front of them
