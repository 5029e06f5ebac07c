import AdminProtocol
import NodeSetup
import Primitives

extension Tour {
  func releaseFailingReviews() throws {
    let version = "v-failing"
    let node = demo.plan.nodes[1]
    try demo.add(
      DemoPlan.Workload(service: "reviews", version: version, node: node.name.string, address: node.address, port: 9086))
    let client = try client()
    // Routes that name a subset are left alone by a release.
    let routes = DeleteRequest(
      objects: ["virtualservice/reviews"], sources: [], namespace: "default", ignoreNotFound: true, wait: true,
      timeoutMilliseconds: 10_000)
    var request = ReleaseRequest(namespace: "default", service: "reviews", to: version)
    request.from = "v1"
    do {
      _ = try client.call(AdminAPI.delete, routes, timeout: .seconds(15))
      _ = try client.call(AdminAPI.startRelease, request, timeout: .seconds(60))
    } catch let failure as AdminFailure { throw TourFailure("starting the release: \(failure.message)") }
    let traffic = TrafficGenerator(
      gateways: demo.plan.gateways.map(\.address), port: demo.plan.gatewayPort, rate: 50, clients: 16)
    defer { traffic.stop() }
    func release(where holds: (ReleaseInfo) -> Bool) throws -> ReleaseInfo? {
      pause(.milliseconds(500))
      return try client.call(AdminAPI.releases).first(where: holds)
    }
    func describe() -> String { (try? release { _ in true })?.headline ?? "" }
    let first = try eventually(
      within: .seconds(60), "\(version) gets requests", { try release { ($0.canary?.weight ?? 0) > 0 } }, describe: describe)
    let began = ContinuousClock.now
    saw("mesh-node rollout start reviews --from v1 --to \(version): \(first.canary?.weight ?? 0) % of the requests go there")
    let last = try eventually(within: .seconds(120), "the release ends", { try release { !$0.isUnderWay } }, describe: describe)
    try expect(last.isFailed, "\(version) is rolled back, but: \(last.headline)")
    saw("rolled back after \(oneDecimal(began.duration(to: .now).inSeconds)) s: \(last.message)")
    for _ in 0..<50 {
      let answer = try page()
      try expect(answer.reviews == .noStars, "all pages show v1 again, but one shows: \(answer.reviews.rawValue)")
    }
    saw("50 of 50 from v1 again" + (last.failedRequest.map { "; one of the failures: mesh-node explain \($0)" } ?? ""))
  }
}
