@0xe4b19c7a52d80f63;

interface Reader { line @0 (text :Text) -> stream; }

interface Job { log @0 (reader :Reader); } # returns when the job has ended

interface Runner { start @0 (target :Text) -> (job :Job); } # a worker, or the scheduler in front of them

interface Gate { register @0 (worker :Runner); } # runs for as long as the worker is registered

interface Scheduler extends(Gate, Runner) {}
