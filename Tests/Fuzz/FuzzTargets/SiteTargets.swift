import MeshCompiler
import Primitives
import Sites
import SnapshotModel

/// Any bytes as the news of another site, on their whole way into a snapshot.
func fuzzSiteAdvertisement(_ bytes: [UInt8]) {
  guard let west = try? DNSLabel("west"), let node = try? NodeName("n1") else { return }
  var channel = AdvertisementChannel(isDialler: bytes.count % 2 == 0, own: SiteAdvertisement(), limits: .guest, at: .zero)
  var (piecewise, output) = (channel, [UInt8]())
  try? channel.receive(bytes, at: .zero)
  for byte in bytes where (try? piecewise.receive([byte], at: .zero)) == nil { break }
  promise(piecewise.news == channel.news, "the news does not depend on how it is cut")
  channel.send(into: &output, at: .zero)
  guard let news = channel.news else { return }
  let record = SiteRecord(name: west, relation: .peer, trustDomain: "west.example")
  var (entries, status) = (BorderEntries(), LinkStatus())
  status.isConnected = true
  entries.set(status, news: news, of: record)
  for (key, entry) in entries.byKey {
    promise((try? BorderEntry(decoding: entry.bytes, at: key)) == entry, "nodes read what the border writes")
  }
  let view = SiteView(
    record, [SiteView.Report(of: node, isLive: true, entries: Array(entries.byKey.values))], after: nil, atMilliseconds: 0)
  var compiler = SnapshotCompiler(
    settings: MeshSettings(
      cluster: "east", trustDomain: "east.example", localNode: node, localAddress: "10.0.0.1",
      localLocality: Locality(parsing: "")))
  compiler.put(
    WorkloadRecord(
      node: node, name: "web", namespace: "shop", service: nil, serviceAccount: "web", labels: [:], address: "10.0.0.1",
      meshAddress: "10.0.0.1", meshPort: 15008, ports: [], locality: Locality(parsing: ""), health: .healthy))
  compiler.use(imports: view.imports)
  let snapshot = compiler.compile(revision: 1, registryVersion: 1).snapshot
  promise(snapshot.localWorkloads.count == 1, "no workload of another site is local")
  promise(snapshot.services.allSatisfy { $0.host.hasSuffix(".svc.clusterset.local") }, "another site takes no name of this one")
  for endpoint in snapshot.clusters.flatMap(\.endpoints) {
    promise(
      endpoint.mesh?.site?.site == west && endpoint.mesh?.identity.trustDomain == "west.example",
      "its endpoints lead to it alone")
  }
}

/// The first byte chooses among the other things that borders and their nodes read.
func fuzzSiteRecords(_ input: [UInt8]) {
  let bytes = Array(input.dropFirst())
  let text = String(decoding: bytes, as: UTF8.self)
  func check<Value: Equatable>(_ read: ([UInt8]) throws -> Value, _ write: (Value) -> [UInt8]) {
    if let value = try? read(bytes) { promise((try? read(write(value))) == value, "what was read is written alike") }
  }
  switch (input.first ?? 0) % 8 {
  case 0: check(BorderHello.init(decoding:), \.bytes)
  case 1: check(BorderWelcome.init(decoding:), \.bytes)
  case 2: check(SiteRecord.init(decoding:), \.bytes)
  case 3:
    _ = try? SiteToken(parsing: text)
    if let token = try? SiteToken(decoding: bytes) {
      promise((try? SiteToken(parsing: token.text)) == token, "a token is read back")
    }
  case 4:
    if let route = SiteRoute(host: text) {
      promise(SiteRoute(host: route.host) == route, "a border passes on what it has checked")
    }
  case 5: check(MeshPortPurpose.init(authority:), \.authority)
  case 6:
    if let address = BorderAddress(text) { promise(BorderAddress(address.description) == address, "an address is read back") }
  default:
    _ = try? BorderEntry(decoding: bytes, at: .border)
    _ = try? BorderEntries(saved: bytes).saved(atMilliseconds: 0)
  }
}
