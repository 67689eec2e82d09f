@0xc5f1af96651f70ea;
# The annotations for Java, with the ids that the plugin of capnproto-java looks for.

annotation package @0x9ee4c8f803b3b596 (*) :Text;
annotation outerClassname @0x9b066bb4881f7cd3 (*) :Text;
