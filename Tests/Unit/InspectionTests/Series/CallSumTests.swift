import Testing

@testable import Inspection

struct CallSumTests {
  private func call(_ name: String) -> ServiceCall {
    ServiceCall(CallParty(.service, namespace: "shop", name: "web"), to: CallParty(.service, namespace: "shop", name: name))
  }

  private func recent(_ requests: [UInt64], seconds: Double) -> RecentCalls {
    var recent = RecentCalls(seconds: seconds)
    for (place, count) in requests.enumerated() {
      var call = RecentCalls.Call(place: place)
      call.latest = CallNumbers(requests: count, failures: 1)
      call.minute = call.latest
      recent.calls.append(call)
    }
    return recent
  }

  @Test func `a sum comes to the same graph as its parts`() throws {
    let nodes: [(RecentCalls, [ServiceCall?])] = [
      (recent([100, 200], seconds: 10), [call("a"), call("b")]),
      (recent([300, 50, 70], seconds: 10), [call("b"), nil, call("a")]),
      (recent([40], seconds: 2), [call("a")]),
    ]
    var (apart, together, sum) = (MeshCalls(), MeshCalls(), CallSum())
    for (recent, names) in nodes {
      apart.add(recent, names, at: 0)
      sum.add(recent, names)
    }
    for part in sum.parts { together.add(try RecentCalls(decoding: part.recent.encode()), sum.tables[part.table], at: 0) }
    #expect(sum.parts.map(\.recent.calls.count) == [2, 1])
    for calls in [apart, together] {
      let flows = MeshGraph([], calls).lines.map(\.flow)
      #expect(flows.map(\.rate).sorted() == [37, 50] && flows.map(\.numbers.failures).sorted() == [2, 3])
    }
  }
}
