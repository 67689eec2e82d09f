@0xa19a31ad3862c3aa;
# The interfaces of the jobs example.

interface Viewer {
  output @0 () -> (output :Output);
  # Returns the job's output, which lives on a worker.
}

interface Job extends(Viewer) {
  start @0 (text :Text);
  # Has a worker read the text aloud. A job starts only once.

  share @1 () -> (link :Text);
  # Returns a link that allows only Viewer and Output, and revokes an earlier one.

  unshare @2 ();
  # Revokes that link.
}

struct JobState {
  text @0 :Text;
  worker @1 :Text; # the name of the worker's node
  link @2 :Text; # unused
}

interface Worker {
  run @0 (job :Text, text :Text) -> (output :Output);
  # Starts a job unless it has started here already, and returns its output.
}

interface Output {
  read @0 (after :UInt32, reader :Reader);
  # Sends the words whose numbers are greater than after, and returns when the job is done.
}

interface Reader {
  word @0 (word :Word);
}

struct Word {
  number @0 :UInt32; # from 1
  text @1 :Text;
}
