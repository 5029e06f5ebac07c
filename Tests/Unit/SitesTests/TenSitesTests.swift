import MeshCompiler
import MeshObjects
import Primitives
import Sites
import SnapshotModel
import TestSupport
import Testing

/// Ten sites in virtual time, each pair on a line of its own. The compiler, the channels, the entries and the views are the product's;
/// a site is one border, without sockets, gossip or log.
private struct TenSites {
  struct Site {
    let record: SiteRecord
    var compiler: SnapshotCompiler
    var news = SiteAdvertisement()
    var entries = BorderEntries()
  }

  /// One end of a line.
  struct End {
    var channel: AdvertisementChannel?
    var incoming: [UInt8] = []
    var cutSince: Instant?
  }

  static let step: Duration = .milliseconds(200)
  var sites: [Site] = []
  var ends = Array(repeating: Array(repeating: End(), count: 10), count: 10)
  var now = Instant.zero
  var bytesSent = 0
  let node: NodeName

  init() throws {
    node = try NodeName("n1")
    let text = (0..<3).map {
      "apiVersion: multicluster.x-k8s.io/v1beta1\nkind: ServiceExport\nmetadata: {name: shared-\($0)}\n---\n"
    }.joined()
    for name in (0..<10).map({ "site-\($0)" }) {
      var compiler = SnapshotCompiler(
        settings: MeshSettings(
          cluster: name, trustDomain: name, localNode: node, localAddress: "10.0.0.1", localLocality: Locality(parsing: "")))
      compiler.replace(
        objects: ChangeSet([ConfigSource(name: "exports", bytes: Array(text.utf8))]).objects.map {
          StoredObject($0, created: 1)
        })
      sites.append(Site(record: SiteRecord(name: try DNSLabel(name), relation: .peer, trustDomain: name), compiler: compiler))
    }
    for index in sites.indices { try put("shared-0", 0..<2, .healthy, at: index) }
  }

  var pairs: [(Int, Int)] { sites.indices.flatMap { a in sites.indices.filter { $0 != a }.map { (a, $0) } } }

  mutating func put(_ service: String, _ numbers: Range<Int>, _ health: EndpointHealth?, at site: Int) throws {
    for number in numbers {
      let record = WorkloadRecord(
        node: try NodeName("w\(number)"), name: service, namespace: "default", service: service, serviceAccount: service,
        labels: [:],
        address: "10.0.0.2", meshAddress: "10.0.0.2", meshPort: 15008,
        ports: [.init(name: "http", servicePort: nil, port: 80, protocol: .http)],
        locality: Locality(parsing: ""), health: health ?? .leaving)
      if health == nil { sites[site].compiler.removeWorkload(record.key) } else { sites[site].compiler.put(record) }
    }
    sites[site].compiler.use(imports: sites.indices.filter { $0 != site }.flatMap { view(of: $0, at: site).imports })
    _ = sites[site].compiler.compile(revision: 1, registryVersion: 1)
    let exports = sites[site].compiler.exports
    _ = sites[site].news.export(exports, within: .site)
    for other in sites.indices { ends[site][other].channel?.own = sites[site].news }
  }

  mutating func set(_ a: Int, _ b: Int, isCut: Bool) {
    for (near, far) in [(a, b), (b, a)] { ends[near][far].cutSince = isCut ? ends[near][far].cutSince ?? now : nil }
  }

  mutating func run(for time: Duration) throws {
    for _ in 0..<Int(time / Self.step) {
      now = now + Self.step
      for (a, b) in pairs { try turn(of: a, with: b) }
    }
  }

  private mutating func turn(of a: Int, with b: Int) throws {
    if ends[a][b].cutSince == nil {
      if ends[a][b].channel == nil {
        for (near, far) in [(a, b), (b, a)] {
          ends[near][far] = End(
            channel: AdvertisementChannel(isDialler: near < far, own: sites[near].news, limits: .site, at: now))
        }
      }
      if case let bytes = ends[a][b].incoming, !bytes.isEmpty { try ends[a][b].channel?.receive(bytes, at: now) }
      ends[a][b].incoming = []
    }
    if ends[a][b].channel?.isSilent(at: now) == true { ends[a][b].channel = nil }
    var (output, status) = ([UInt8](), LinkStatus())
    ends[a][b].channel?.send(into: &output, at: now)
    ends[b][a].incoming += output
    bytesSent += output.count
    status.isConnected = ends[a][b].channel?.news != nil
    sites[a].entries.set(status, news: ends[a][b].channel?.news, of: sites[b].record)
    if let cut = ends[a][b].cutSince, now - cut > SiteLimits.silence { #expect(!status.isConnected) }
  }

  func view(of other: Int, at site: Int) -> SiteView {
    let entries = sites[site].entries.byKey.filter { $0.key.site == sites[other].record.name.string }.map(\.value)
    return SiteView(
      sites[other].record, [SiteView.Report(of: node, isLive: true, entries: entries)], after: nil, atMilliseconds: 0)
  }
}

@Suite struct TenSitesTests {
  @Test(arguments: sampled(1...UInt64(3)))
  func `after any cuts and changes each site has the others' own exports, and nothing else`(
    seed: UInt64
  ) throws {
    var (mesh, random) = (try TenSites(), SeededGenerator(seed: seed))
    try mesh.run(for: .seconds(1))
    for _ in 0..<120 {
      let (site, number) = (random.index(below: 10), random.index(below: 4))
      mesh.set(site, random.index(below: 10), isCut: random.index(below: 2) == 0)
      let service = ["shared-0", "shared-1", "shared-2", "private"][random.index(below: 4)]
      try mesh.put(service, number..<number + 1, [.healthy, .unhealthy, nil][random.index(below: 3)], at: site)
      try mesh.run(for: TenSites.step * (1 + random.index(below: 5)))
      #expect(mesh.view(of: (site + 1) % 10, at: site).services.map(\.name) == ["shared-0", "shared-1", "shared-2"])
    }
    for (a, b) in mesh.pairs { mesh.set(a, b, isCut: false) }
    try mesh.run(for: .seconds(2))
    for (a, b) in mesh.pairs {
      let view = mesh.view(of: b, at: a)
      #expect(view.status.isConnected && view.services == mesh.sites[b].compiler.exports)
      #expect(view.services.allSatisfy { $0.workloads.count <= 4 }, "no site passes on the workloads of a third")
    }
  }

  @Test func `traffic between sites does not grow with what is not exported`() throws {
    func bytes(unexported: Int) throws -> Int {
      var mesh = try TenSites()
      for second in 0..<20 {
        try mesh.put("private", 0..<unexported, second < 10 ? .healthy : .unhealthy, at: second % 10)
        try mesh.run(for: .seconds(1))
      }
      return mesh.bytesSent
    }
    #expect(try bytes(unexported: 0) == bytes(unexported: 200))
  }
}
