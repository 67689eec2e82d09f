@0xec174f07e08bf9f9;
# After a change, run "go generate".

interface Counter {
  increment @0 () -> (count :Int32);
}

struct CounterState {
  count @0 :Int32;
}
