import AdminProtocol
import BookinfoConfiguration
import Cluster
import NodeSetup
import Primitives

/// Bookinfo over two sites of one node each. East has the page and its ratings, west the details, and both have reviews.
struct SitesDemo {
  private let east: DemoCluster
  private let west: DemoCluster
  private let options: DemoOptions

  private static let startTime: Duration = .seconds(120)

  init(_ arguments: Arguments, _ options: DemoOptions) throws {
    guard !arguments.flag("tour"), arguments.value("config") == nil else {
      throw UsageError("--sites goes with neither --tour nor --config")
    }
    self.options = options
    func site(_ name: String, _ node: String, exports: [String], _ placement: [DemoPlan.Placement]) throws -> DemoPlan {
      try DemoPlan(file: Self.files(of: name, node: node, exports: exports), placement: placement, gatewayPort: options.port)
    }
    let east = try site(
      "east", #""name": "e1", "address": "127.0.0.1", "gateway": true, "border": "127.0.0.1:15443""#, exports: ["ratings"],
      [("productpage", "v1", 9080, [0]), ("ratings", "v1", 9082, [0]), ("reviews", "v2", 9084, [0])])
    let west = try site(
      "west", #""name": "w1", "address": "127.0.0.2", "border": true"#, exports: ["details", "reviews"],
      [("details", "v1", 9081, [0]), ("reviews", "v3", 9085, [0])])
    try DemoPreflight.prepare([east, west], isFresh: options.isFresh)
    self.east = try DemoCluster(plan: east, options: options)
    self.west = try DemoCluster(plan: west, options: options)
  }

  /// Writes a site's cluster file and configuration, and returns the cluster file. Files that are there already stay as they are.
  private static func files(of site: String, node: String, exports: [String]) throws -> ClusterFile {
    let cluster: String = """
      {
        "cluster": "\(site)",
        "trustDomain": "\(site).example",
        "nodes": [{ \(node) }],
        "config": ["bookinfo"]
      }

      """
    let settings: String = """
      # Bookinfo calls short names, so these have to lead to the other site, too.
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: istio, namespace: istio-system}
      data:
        mesh: |
          serviceSettings:
          - settings: {clusterLocal: false}
            hosts: ["*.default.svc.cluster.local"]

      """
    let objects: [String] = exports.map {
      "---\napiVersion: multicluster.x-k8s.io/v1beta1\nkind: ServiceExport\nmetadata: {name: \($0)}\n"
    }
    let stock: [String] = ["services.yaml"] + (node.contains("gateway") ? ["gateway.yaml"] : [])
    let files: [(String, [UInt8])] =
      BookinfoConfiguration.files.filter { stock.contains($0.path) }.map { ("bookinfo/\($0.path)", $0.bytes) }
      + [("bookinfo/sites.yaml", Array((settings + objects.joined()).utf8)), ("cluster.json", Array(cluster.utf8))]
    do {
      try createDirectories("sites/\(site)/bookinfo")
      for (path, bytes) in files where !fileExists("sites/\(site)/\(path)") {
        try replaceFile("sites/\(site)/\(path)", with: bytes, mode: 0o644)
      }
    } catch { throw CommandFailure("the demo writes its files here, and cannot: \(error)") }
    return try ClusterFile(readingFile: "sites/\(site)/cluster.json")
  }

  func run() throws -> ExitStatus {
    Terminal.line("starting the sites east and west, logs in \(east.logDirectory) and \(west.logDirectory)")
    defer {
      Terminal.line("ending the demo …")
      for site in [east, west] { site.stopAll() }
    }
    for site in [east, west] { try site.startAll() }
    let deadline: ContinuousClock.Instant = .now + Self.startTime
    while true {
      guard try supervise() else { return .done }
      do {
        let areJoined = try join()
        if areJoined { break }
      } catch {
        // Calls fail while the nodes start, so an error counts only after the deadline.
        guard ContinuousClock.now < deadline else { throw error }
        continue
      }
      guard ContinuousClock.now < deadline else {
        throw CommandFailure("the sites do not serve Bookinfo; start over with: mesh-node demo --sites --fresh")
      }
    }
    introduce()
    let traffic = TrafficGenerator(
      gateways: east.plan.gateways.map(\.address), port: east.plan.gatewayPort, rate: options.rate, clients: 4)
    defer { traffic.stop() }
    var shownAt: ContinuousClock.Instant = .now
    while try supervise() {
      guard shownAt.duration(to: .now) >= .seconds(5) else { continue }
      Terminal.line(summary(of: traffic.samples(since: shownAt)))
      shownAt = .now
    }
    return .done
  }

  /// Waits a moment, and restarts the processes that are due. Returns false when the user has ended the demo.
  private func supervise() throws -> Bool {
    Signals.wait(on: [], timeout: .milliseconds(200))
    if Signals.pending().contains(where: DemoSession.isEnd) { return false }
    for site in [east, west] {
      for event in try site.supervise(restartAfter: options.restartAfter) { Terminal.line(event.text) }
    }
    return true
  }

  /// Connects the two sites once their workloads are healthy. Returns true once each site sees the other's services as healthy.
  private func join() throws -> Bool {
    guard let inviting = east.anyClient(), let joining = west.anyClient(),
      try [inviting, joining].allSatisfy({
        try $0.call(AdminAPI.workloads).allSatisfy { $0.health == "healthy" } && $0.call(AdminAPI.status).ready
      })
    else { return false }
    try DemoGateway(asking: inviting).move(to: east.plan.gatewayPort)
    if try joining.call(AdminAPI.sites).sites.isEmpty {
      let invitation = SiteInvitation(name: west.plan.file.cluster.string, ttlSeconds: 3600, guestExports: nil)
      let token: String = try inviting.call(AdminAPI.inviteSite, invitation, timeout: .seconds(30)).token
      _ = try joining.call(AdminAPI.joinSite, SiteJoinRequest(token: token), timeout: .seconds(60))
    }
    return try [inviting, joining].allSatisfy { client in
      let imports: [SitesInfo.Service] = try client.call(AdminAPI.sites).sites.flatMap(\.imports)
      return !imports.isEmpty && imports.allSatisfy { $0.healthy > 0 }
    }
  }

  private func introduce() {
    var table = Table("SITE", "PROCESS", "PID")
    for site in [east, west] {
      for child in site.children {
        table.row(site.plan.file.cluster.string, child.name, child.process.map { "\($0.pid)" } ?? "-")
      }
    }
    let pages: [String] = east.plan.gateways.map {
      "The page is served: http://\($0.address):\(east.plan.gatewayPort)/productpage"
    }
    let advice: [String] = [
      "Its details come from west. Kill reviews-v2, and west's red stars take over, with ratings from east.",
      "Look with: mesh-node site list --config \(east.plan.file.path), or with top or dashboard",
    ]
    for line in [table.lines, pages + advice, []].joined(separator: [""]) { Terminal.line(line) }
  }

  private func summary(of samples: [TrafficGenerator.Sample]) -> String {
    let state: String = (try? east.anyClient()?.call(AdminAPI.sites, timeout: .seconds(2)))?.sites.first?.state ?? "not known"
    return
      "\(samples.count) page views, \(samples.count { !$0.succeeded }) failed; reviews from east: \(samples.count { $0.reviews == .blackStars }), "
      + "from west: \(samples.count { $0.reviews == .redStars }); west is \(state)"
  }
}
