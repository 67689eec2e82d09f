@0xc4f1a9e27b5d3086;

interface Counter {
  add @0 (n :Int32) -> (total :Int32);
}

interface Broker {
  counter @0 () -> (counter :Counter);
}
