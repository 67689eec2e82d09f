// The test cases of the C++ side: the calls that it makes on the Probe of another implementation.
#pragma once

#include <kj/async-io.h>
#include <cstring>
#include <iostream>
#include <string>

#include "object.h"
#include "threeparty.capnp.h"

// Own is an object to pass to the peer, with its capability.
struct Own {
  Own(): Own(kj::heap<ProbeImpl>()) {}
  explicit Own(kj::Own<ProbeImpl> o): object(*o), cap(kj::mv(o)) {}
  ProbeImpl& object;
  Probe::Client cap;
};

struct Driver {
  kj::AsyncIoContext& io;
  Probe::Client peer;

  kj::Promise<void> notes(Probe::Client to, uint32_t from, uint32_t upTo) {
    kj::Vector<kj::Promise<void>> all;
    for (auto n = from; n <= upTo; n++) all.add(ProbeImpl::noteOn(to, n));
    return kj::joinPromises(all.releaseAsArray());
  }

  static void wantCounted(const std::vector<uint32_t>& got, uint32_t n) {
    KJ_ASSERT(got.size() == n, got.size(), n);
    for (uint32_t i = 0; i < n; i++) KJ_ASSERT(got[i] == i + 1, "out of order", i, got[i]);
  }

  void wantNotes(Probe::Client of, uint32_t n) {
    auto response = of.notesRequest().send().wait(io.waitScope);
    std::vector<uint32_t> got;
    for (auto x: response.getNotes()) got.push_back(x);
    wantCounted(got, n);
  }

  void wantError(kj::Promise<void> p, kj::Exception::Type type, const char* text) {
    bool done = p.then([]() { return true; }, [&](kj::Exception&& e) {
      KJ_ASSERT(e.getType() == type, e);
      std::string description(e.getDescription().cStr());
      KJ_ASSERT(description.find(text) != std::string::npos, e, text);
      return false;
    }).wait(io.waitScope);
    KJ_ASSERT(!done, "no error", text);
  }

  Probe::Client recorder() { return peer.makeRequest().send().wait(io.waitScope).getNested().getProbe(); }
  Probe::Client promised() { return peer.promiseRequest().send().wait(io.waitScope).getProbe(); }

  kj::Promise<void> settle(Probe::Client to) {
    auto request = peer.settleRequest();
    request.setProbe(to);
    return request.send().ignoreResult();
  }

  void echo() {
    for (size_t size: {size_t(0), size_t(1), size_t(100), size_t(1) << 20, size_t(9) << 20}) {
      auto request = peer.echoRequest();
      memset(request.initData(size).begin(), 7, size);
      auto response = request.send().wait(io.waitScope);
      KJ_ASSERT(response.getData().size() == size);
      for (auto b: response.getData()) KJ_ASSERT(b == 7);
    }
  }

  void order() {
    auto r = recorder();
    notes(r, 1, 200).wait(io.waitScope);
    wantNotes(r, 200);
  }

  void exceptions() {
    using T = kj::Exception::Type;
    for (auto type: {T::FAILED, T::OVERLOADED, T::DISCONNECTED, T::UNIMPLEMENTED}) {
      auto request = peer.failRequest();
      request.setType(static_cast<uint16_t>(type));
      request.setReason("because of it");
      wantError(request.send().ignoreResult(), type, "because of it");
    }
  }

  void unimplemented() {
    wantError(peer.castAs<BobAPI>().fooRequest().send().ignoreResult(), kj::Exception::Type::UNIMPLEMENTED, "");
  }

  void pipelining() {
    auto inside = peer.makeRequest().send().getNested().getProbe();
    auto first = notes(inside, 1, 20);
    auto deep = inside.makeRequest().send().getNested().getProbe();
    auto second = notes(deep, 1, 20);
    wantNotes(deep, 20);
    wantNotes(inside, 20);
    first.wait(io.waitScope);
    second.wait(io.waitScope);
  }

  // Makes calls before, while and after a promise resolves to an object.
  void whileItResolves(Probe::Client to) {
    auto c = promised();
    auto before = notes(c, 1, 50);
    auto settled = settle(to);
    auto after = notes(c, 51, 100);
    c.whenResolved().wait(io.waitScope);
    auto last = notes(c, 101, 150);
    settled.wait(io.waitScope);
    before.wait(io.waitScope);
    after.wait(io.waitScope);
    last.wait(io.waitScope);
  }

  void promise() {
    auto to = recorder();
    whileItResolves(to);
    wantNotes(to, 150);
  }

  void broken() {
    auto c = promised();
    auto first = ProbeImpl::noteOn(c, 1);
    peer.settleRequest().send().ignoreResult().wait(io.waitScope);
    wantError(kj::mv(first), kj::Exception::Type::FAILED, "denied");
    wantError(ProbeImpl::noteOn(c, 2), kj::Exception::Type::FAILED, "denied");
  }

  void embargo() {
    Own to;
    whileItResolves(to.cap);
    wantCounted(to.object.seen, 150);
  }

  void embargoResults() {
    Own to;
    auto request = peer.passRequest();
    request.setProbe(to.cap);
    auto answer = request.send();
    auto c = answer.getProbe();
    auto before = notes(c, 1, 50);
    auto response = answer.wait(io.waitScope);
    notes(c, 51, 100).wait(io.waitScope);
    before.wait(io.waitScope);
    wantCounted(to.object.seen, 100);
  }

  void cancel() {
    Own to;
    {
      auto request = peer.hangRequest();
      request.setProbe(to.cap);
      auto answer = request.send();
      to.object.awaitNotes(1).wait(io.waitScope);
    }
    to.object.awaitNotes(2).wait(io.waitScope);
    peer.echoRequest().send().wait(io.waitScope);
  }

  // Makes calls and drops their promises at once. This version of the library asks in each Finish for the call to begin.
  void forget() {
    auto r = peer.keptRequest().send().wait(io.waitScope).getProbe();
    for (uint32_t n = 1; n <= 1000; n++) ProbeImpl::noteOn(r, n);
    peer.echoRequest().send().wait(io.waitScope);
    std::cout << "forgotten" << std::endl;
    wantNotes(r, 1000);
  }

  kj::Promise<void> write(Probe::Client to, uint32_t n) {
    auto request = to.writeRequest();
    request.setN(n);
    return request.send();
  }

  void streaming() {
    auto r = recorder();
    for (uint32_t n = 1; n <= 200; n++) write(r, n).wait(io.waitScope);
    wantNotes(r, 200);
    // The error of a streaming call arrives with this call or with a later one: here, after a round trip.
    wantError(write(r, 0).then([this, r]() mutable {
      return r.echoRequest().send().ignoreResult().then([this, r]() mutable { return write(r, 1); });
    }), kj::Exception::Type::FAILED, "bad write");
  }

  void callBack() {
    Own to;
    for (uint32_t n = 1; n <= 5; n++) {
      auto request = peer.callBackRequest();
      request.setProbe(to.cap);
      request.setN(n);
      request.send().wait(io.waitScope);
    }
    wantCounted(to.object.seen, 5);
  }

  void kept() {
    Own to;
    auto request = peer.keepRequest();
    request.setProbe(to.cap);
    request.send().wait(io.waitScope);
    auto back = peer.keptRequest().send().wait(io.waitScope).getProbe();
    back.whenResolved().wait(io.waitScope);
    ProbeImpl::noteOn(back, 1).wait(io.waitScope);
    wantCounted(to.object.seen, 1);
    peer.keepRequest().send().wait(io.waitScope);
  }

  void tailCall() {
    auto request = peer.echoRequest();
    request.setProbe(kj::heap<ProbeImpl>());
    request.setData(kj::StringPtr("there and back").asBytes());
    auto response = request.send().wait(io.waitScope);
    KJ_ASSERT(response.getData() == kj::StringPtr("there and back").asBytes());
  }

  void twice() {
    auto response = peer.twiceRequest().send().wait(io.waitScope);
    ProbeImpl::noteOn(response.getProbes()[0], 1).wait(io.waitScope);
    ProbeImpl::noteOn(response.getProbes()[1], 2).wait(io.waitScope);
    wantNotes(response.getProbes()[0], 2);
  }

  // The other side disconnects during a call, with or without an Abort. The test decides when.
  void disconnect() {
    Own to;
    auto request = peer.hangRequest();
    request.setProbe(to.cap);
    auto answer = request.send();
    to.object.awaitNotes(1).wait(io.waitScope);
    std::cout << "hanging" << std::endl;
    wantError(answer.ignoreResult(), kj::Exception::Type::DISCONNECTED, "");
  }

  // The test stops the answer of this call.
  void stoppedAnswer() {
    Own to;
    auto request = peer.hangRequest();
    request.setProbe(to.cap);
    auto answer = request.send();
    to.object.awaitNotes(1).wait(io.waitScope);
    std::cout << "hanging" << std::endl;
    wantError(answer.ignoreResult(), kj::Exception::Type::FAILED, "interrupted");
    to.object.awaitNotes(2).wait(io.waitScope);  // the method has noticed
    order();
  }

  // The test stops the export of r.
  void stoppedExport() {
    auto r = recorder();
    ProbeImpl::noteOn(r, 1).wait(io.waitScope);
    std::cout << "holding" << std::endl;
    while (ProbeImpl::noteOn(r, 2).then([]() { return true; }, [](kj::Exception&&) { return false; }).wait(io.waitScope)) {}
    wantError(ProbeImpl::noteOn(r, 3), kj::Exception::Type::FAILED, "revoked");
    r = nullptr;
    order();
  }

  void run(kj::StringPtr name) {
    const struct {
      kj::StringPtr name;
      void (Driver::*run)();
    } cases[] = {
      {"echo", &Driver::echo}, {"order", &Driver::order}, {"exceptions", &Driver::exceptions},
      {"unimplemented", &Driver::unimplemented}, {"pipelining", &Driver::pipelining},
      {"promise of the peer's", &Driver::promise}, {"promise that breaks", &Driver::broken},
      {"embargo of a promise", &Driver::embargo}, {"embargo of results", &Driver::embargoResults},
      {"cancellation", &Driver::cancel}, {"streaming", &Driver::streaming}, {"call back", &Driver::callBack},
      {"own capability comes back", &Driver::kept}, {"tail call", &Driver::tailCall},
      {"the same twice", &Driver::twice}, {"disconnect", &Driver::disconnect},
      {"forget", &Driver::forget}, {"stopped answer", &Driver::stoppedAnswer}, {"stopped export", &Driver::stoppedExport},
    };
    for (auto& c: cases) {
      if (name == c.name) return (this->*c.run)();
    }
    KJ_FAIL_REQUIRE("no such case", name);
  }
};
