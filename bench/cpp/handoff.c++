// Handoffs between three processes, with version 2 of the library:
//
//   handoff serve              the host
//   handoff serve HOST         the broker, which passes on objects of the host
//   handoff call BROKER        gets objects from the broker, and calls them
//   handoff chain BROKER       calls foo, bar and creek; it waits for each result unless the size of its order is 0

#include <deque>
#include <kj/map.h>
#include <random>

#include "handoff.capnp.h"
#include "peer.h"

namespace {

using TwoParty = capnp::TwoPartyVatNetworkBase;
using Side = capnp::rpc::twoparty::Side;
using Network = capnp::VatNetwork<Address, Number, Number, Contact, capnp::AnyPointer>;

// A Meeting is a handoff at the host. The Provide and the Accept can come in any order.
struct Meeting {
  kj::ForkedPromise<kj::Rc<kj::Refcounted>> promise = nullptr;
  kj::Own<kj::PromiseFulfiller<kj::Rc<kj::Refcounted>>> fulfiller;
};

// A Vat connects to others over TCP, and lets them introduce each other. The library's own network does the work on each connection.
class Vat final : public Network {
 public:
  explicit Vat(kj::AsyncIoContext& io) : net(io.provider->getNetwork()) {
    listener = net.parseAddress("127.0.0.1:0").wait(io.waitScope)->listen();
    address = kj::str("127.0.0.1:", listener->getPort());
  }

  kj::Maybe<kj::Own<Connection>> connect(Address::Reader to) override {
    KJ_IF_SOME(link, links.find(to.getText())) return kj::Own<Connection>(kj::addRef(*link));
    auto dialing = net.parseAddress(to.getText()).then([](kj::Own<kj::NetworkAddress> a) { return a->connect().attach(kj::mv(a)); });
    auto link = kj::refcounted<Link>(*this, kj::newPromisedStream(kj::mv(dialing)), Side::CLIENT, to.getText());
    links.insert(kj::str(to.getText()), kj::addRef(*link));
    return kj::Own<Connection>(kj::mv(link));
  }

  kj::Promise<kj::Own<Connection>> accept() override {
    return listener->accept().then([this](kj::Own<kj::AsyncIoStream> stream) -> kj::Own<Connection> {
      return kj::refcounted<Link>(*this, kj::mv(stream), Side::SERVER, "");
    });
  }

  kj::String address;

 private:
  class Link final : public Connection, public kj::Refcounted {
   public:
    Link(Vat& vat, kj::Own<kj::AsyncIoStream> socket, Side side, kj::StringPtr address)
        : vat(vat), stream(kj::mv(socket)), messages(*stream, side) {
      peer.initRoot<Address>().setText(address);
      capnp::MallocMessageBuilder other;
      auto id = other.initRoot<capnp::rpc::twoparty::VatId>();
      id.setSide(side == Side::CLIENT ? Side::SERVER : Side::CLIENT);
      connection = KJ_ASSERT_NONNULL(messages.connect(id));
    }

    Address::Reader getPeerVatId() override { return peer.getRoot<Address>().asReader(); }
    kj::Own<capnp::RpcFlowController> newStream() override { return connection->newStream(); }
    kj::Own<capnp::OutgoingRpcMessage> newOutgoingMessage(kj::uint size) override { return connection->newOutgoingMessage(size); }
    kj::Promise<kj::Maybe<kj::Own<capnp::IncomingRpcMessage>>> receiveIncomingMessage() override {
      return connection->receiveIncomingMessage();
    }
    kj::Promise<void> shutdown() override { return connection->shutdown(); }
    void setIdle(bool idle) override { connection->setIdle(idle); }

    bool canIntroduceTo(Connection& other) override { return kj::downcast<Link>(other).getPeerVatId().getText().size() > 0; }

    void introduceTo(Connection& other, Contact::Builder contact, Number::Builder awaited) override {
      contact.setHost(kj::downcast<Link>(other).getPeerVatId());
      contact.setNumber(vat.nextNumber);
      awaited.setValue(vat.nextNumber++);
    }

    kj::Maybe<kj::Own<Connection>> connectToIntroduced(Contact::Reader contact, Number::Builder completion) override {
      completion.setValue(contact.getNumber());
      return vat.connect(contact.getHost());
    }

    kj::Own<void> awaitThirdParty(Number::Reader number, kj::Rc<kj::Refcounted> value) override {
      vat.meetingOf(number.getValue()).fulfiller->fulfill(kj::mv(value));
      return kj::heap(kj::defer([&vat = vat, n = number.getValue()]() { vat.meetings.erase(n); }));
    }

    kj::Promise<kj::Rc<kj::Refcounted>> completeThirdParty(Number::Reader number) override {
      return vat.meetingOf(number.getValue()).promise.addBranch();
    }

    kj::Array<kj::byte> generateEmbargoId() override { return nullptr; }  // Nobody forwards contacts.

   private:
    Vat& vat;
    kj::Own<kj::AsyncIoStream> stream;
    capnp::TwoPartyVatNetwork messages;
    kj::Own<TwoParty::Connection> connection;
    capnp::MallocMessageBuilder peer;
  };

  Meeting& meetingOf(uint64_t number) {
    return meetings.findOrCreate(number, [&]() {
      auto pair = kj::newPromiseAndFulfiller<kj::Rc<kj::Refcounted>>();
      return kj::HashMap<uint64_t, Meeting>::Entry{number, {pair.promise.fork(), kj::mv(pair.fulfiller)}};
    });
  }

  kj::Network& net;
  kj::Own<kj::ConnectionReceiver> listener;
  kj::HashMap<kj::String, kj::Own<Link>> links;  // that this vat has opened
  kj::HashMap<uint64_t, Meeting> meetings;
  uint64_t nextNumber = std::random_device()();
};

Peer::Client bootstrapOf(capnp::RpcSystem<Address>& rpc, kj::StringPtr address) {
  capnp::MallocMessageBuilder message;
  auto id = message.initRoot<Address>();
  id.setText(address);
  return rpc.bootstrap(id).castAs<Peer>();
}

capnp::RemotePromise<Peer::GetResults> ask(Peer::Client& broker, Source source) {
  auto request = broker.getRequest();
  request.setSource(source);
  return request.send();
}

struct LinkImpl final : Link::Server {
  kj::Promise<void> bar(BarContext context) override {
    context.getResults().setLink(kj::heap<LinkImpl>());
    return kj::READY_NOW;
  }

  kj::Promise<void> creek(CreekContext context) override {
    context.getResults().setText(context.getParams().getText());
    return kj::READY_NOW;
  }
};

// A host makes new objects. A broker has a stock of them.
struct PeerImpl final : Peer::Server {
  kj::Promise<void> echo(EchoContext context) override {
    auto data = context.getParams().getData();
    context.getResults(sizeOf(data.size())).setData(data);
    return kj::READY_NOW;
  }

  kj::Promise<void> get(GetContext context) override {
    switch (context.getParams().getSource()) {
      case Source::NEW:
        context.getResults().setEcho(kj::heap<PeerImpl>());
        break;
      case Source::HOST:
        context.getResults().setEcho(KJ_ASSERT_NONNULL(host));
        break;
      default:
        KJ_REQUIRE(!objects.empty(), "the stock is empty");
        context.getResults().setEcho(kj::mv(objects.front()));
        objects.pop_front();
    }
    return kj::READY_NOW;
  }

  kj::Promise<void> foo(FooContext context) override {
    context.getResults().setLink(link);
    return kj::READY_NOW;
  }

  kj::Promise<void> stock(StockContext context) override { return fill(context.getParams().getCount()); }

  kj::Promise<void> fill(size_t count) {
    if (objects.size() >= count) return kj::READY_NOW;
    return ask(KJ_ASSERT_NONNULL(host), Source::NEW).then([this, count](capnp::Response<Peer::GetResults>&& response) {
      objects.push_back(response.getEcho());
      return fill(count);
    });
  }

  kj::Maybe<Peer::Client> host;
  std::deque<Echo::Client> objects;
  Link::Client link = kj::heap<LinkImpl>();  // A broker has that of its host.
};

void serve(kj::AsyncIoContext& io, kj::StringPtr host) {
  Vat vat(io);
  auto peer = kj::heap<PeerImpl>();
  auto& own = *peer;
  auto rpc = capnp::makeRpcServer(vat, kj::mv(peer));
  if (host.size() > 0) {
    own.host = bootstrapOf(rpc, host);
    KJ_ASSERT_NONNULL(own.host).whenResolved().wait(io.waitScope);
    own.link = KJ_ASSERT_NONNULL(own.host).fooRequest().send().wait(io.waitScope).getLink();
  }
  printAddress(vat.address);
  readLines(io, noCalls);
}

kj::Promise<void> handoff(Peer::Client& broker, kj::ArrayPtr<const kj::byte> data) {
  return ask(broker, Source::STOCK).then([data](capnp::Response<Peer::GetResults>&& response) {
    auto call = response.getEcho().echoRequest(sizeOf(data.size()));
    call.setData(data);
    return call.send().ignoreResult().attach(kj::mv(response));  // If it were released earlier, the broker could end the handoff too soon.
  });
}

capnp::RemotePromise<Link::BarResults> bar(Link::Client on) {
  auto request = on.barRequest();
  request.setText("first");
  return request.send();
}

kj::Promise<void> creek(Link::Client on) {
  auto request = on.creekRequest();
  request.setText("water");
  return request.send().then([](auto&& response) { KJ_REQUIRE(response.getText() == "water"); });
}

// Like the other systems, a chain keeps its references until creek has returned.
kj::Promise<void> chain(Peer::Client& broker, bool waits) {
  auto first = broker.fooRequest().send();
  if (!waits) {
    auto second = bar(first.getLink());
    auto last = creek(second.getLink());
    return last.attach(kj::mv(second), kj::mv(first));
  }
  return first.then([](auto&& fromFoo) {
    auto rest = bar(fromFoo.getLink()).then([](auto&& fromBar) {
      auto last = creek(fromBar.getLink());
      return last.attach(kj::mv(fromBar));
    });
    return rest.attach(kj::mv(fromFoo));
  });
}

void call(kj::AsyncIoContext& io, kj::StringPtr address, bool runsChains) {
  Vat vat(io);
  auto rpc = capnp::makeRpcClient(vat);
  auto broker = bootstrapOf(rpc, address);
  auto host = ask(broker, Source::HOST).wait(io.waitScope);  // Otherwise the connection with the host would be idle after each handoff.
  host.getEcho().whenResolved().wait(io.waitScope);
  printAddress(address);
  readLines(io, [&](Order order) {
    if (runsChains) return Callers(order, [&]() { return chain(broker, order.size != 0); }).run(io);
    if (order.callers == 0) {  // The next order needs that many objects.
      auto stock = broker.stockRequest();
      stock.setCount(order.calls);
      stock.send().wait(io.waitScope);
    }
    auto data = kj::heapArray<kj::byte>(order.size);
    memset(data.begin(), 0, data.size());
    Callers(order, [&]() { return handoff(broker, data); }).run(io);
  });
}

}  // namespace

int main(int argc, char* argv[]) {
  return runPeer([&](kj::AsyncIoContext& io) {
    if (argc == 3 && kj::StringPtr(argv[1]) != "serve") {
      call(io, argv[2], kj::StringPtr(argv[1]) == "chain");
    } else {
      serve(io, argc == 3 ? argv[2] : "");
    }
  });
}
