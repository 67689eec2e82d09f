# What version 1.0 of the C++ compiler has added.

@0xe5d4c3b2a1908f05;

const poem :Text =
    `Roses are "red",
    `  # violets are blue.
    ;

struct Price { amount @0 :UInt32; tax :group { rate @1 :Float32; } }

const prices :List(Price) = [1, (amount = 2, tax = 0.5)];
