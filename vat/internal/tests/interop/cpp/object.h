// The Probe of the C++ side.
#pragma once

#include <kj/async.h>
#include <kj/debug.h>
#include <vector>

#include "testapi.capnp.h"

class ProbeImpl final: public Probe::Server {
public:
  kj::Promise<void> note(NoteContext context) override {
    record(context.getParams().getN());
    return kj::READY_NOW;
  }

  kj::Promise<void> notes(NotesContext context) override {
    auto list = context.getResults().initNotes(seen.size());
    for (size_t i = 0; i < seen.size(); i++) list.set(i, seen[i]);
    return kj::READY_NOW;
  }

  kj::Promise<void> make(MakeContext context) override {
    auto inside = context.getResults().initNested();
    inside.setText("inside");
    inside.setProbe(kj::heap<ProbeImpl>());
    return kj::READY_NOW;
  }

  kj::Promise<void> promise(PromiseContext context) override {
    auto paf = kj::newPromiseAndFulfiller<Probe::Client>();
    fulfillers.push_back(kj::mv(paf.fulfiller));
    context.getResults().setProbe(kj::mv(paf.promise));
    return kj::READY_NOW;
  }

  kj::Promise<void> settle(SettleContext context) override {
    auto params = context.getParams();
    for (auto& f: fulfillers) {
      if (params.hasProbe()) {
        f->fulfill(params.getProbe());
      } else {
        f->reject(KJ_EXCEPTION(FAILED, "denied"));
      }
    }
    fulfillers.clear();
    return kj::READY_NOW;
  }

  kj::Promise<void> fail(FailContext context) override {
    auto params = context.getParams();
    return kj::Exception(static_cast<kj::Exception::Type>(params.getType()), __FILE__, __LINE__,
                         kj::str(params.getReason()));
  }

  kj::Promise<void> hang(HangContext context) override {
    context.allowCancellation();
    auto to = context.getParams().getProbe();
    auto last = kj::defer([to]() mutable { noteOn(to, 2).detach([](kj::Exception&&) {}); });
    return noteOn(to, 1).then([]() -> kj::Promise<void> { return kj::NEVER_DONE; }).attach(kj::mv(last));
  }

  kj::Promise<void> write(WriteContext context) override {
    auto n = context.getParams().getN();
    KJ_REQUIRE(n != 0, "bad write");
    record(n);
    return kj::READY_NOW;
  }

  kj::Promise<void> callBack(CallBackContext context) override {
    auto params = context.getParams();
    return noteOn(params.getProbe(), params.getN());
  }

  kj::Promise<void> pass(PassContext context) override {
    context.getResults().setProbe(context.getParams().getProbe());
    return kj::READY_NOW;
  }

  kj::Promise<void> keep(KeepContext context) override {
    auto params = context.getParams();
    held = nullptr;
    if (params.hasProbe()) held = params.getProbe();
    return kj::READY_NOW;
  }

  kj::Promise<void> kept(KeptContext context) override {
    KJ_IF_MAYBE(h, held) context.getResults().setProbe(*h);
    return kj::READY_NOW;
  }

  kj::Promise<void> echo(EchoContext context) override {
    auto params = context.getParams();
    if (!params.hasProbe()) {
      context.getResults().setData(params.getData());
      return kj::READY_NOW;
    }
    auto request = params.getProbe().echoRequest();
    request.setData(params.getData());
    return context.tailCall(kj::mv(request));
  }

  kj::Promise<void> twice(TwiceContext context) override {
    Probe::Client peer = kj::heap<ProbeImpl>();
    auto both = context.getResults().initProbes(2);
    both.set(0, peer);
    both.set(1, peer);
    return kj::READY_NOW;
  }

  // noteOn calls note on another Probe.
  static kj::Promise<void> noteOn(Probe::Client to, uint32_t n) {
    auto request = to.noteRequest();
    request.setN(n);
    return request.send().ignoreResult();
  }

  // awaitNotes waits until n notes have come. One caller at a time.
  kj::Promise<void> awaitNotes(size_t n) {
    if (seen.size() >= n) return kj::READY_NOW;
    auto paf = kj::newPromiseAndFulfiller<void>();
    waiting = kj::mv(paf.fulfiller);
    return paf.promise.then([this, n]() { return awaitNotes(n); });
  }

  std::vector<uint32_t> seen;

private:
  std::vector<kj::Own<kj::PromiseFulfiller<Probe::Client>>> fulfillers;
  kj::Maybe<Probe::Client> held;
  kj::Maybe<kj::Own<kj::PromiseFulfiller<void>>> waiting;

  void record(uint32_t n) {
    seen.push_back(n);
    KJ_IF_MAYBE(w, waiting) (*w)->fulfill();
  }
};
