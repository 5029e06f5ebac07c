import Primitives
import SnapshotModel
import Testing

@testable import Sites

func service(_ name: String, workloads: Int = 1) throws -> ExportedService {
  ExportedService(
    namespace: "shop", name: name, ports: [Service.Port(number: 80, name: "http", protocol: .http)],
    workloads: try (0..<workloads).map {
      ExportedService.Workload(
        name: "\(name)-\($0)", node: try NodeName("n1"), serviceAccount: name, labels: ["app": name], locality: "eu/a/",
        weight: 1,
        health: .healthy, ports: [9000])
    })
}

@Suite struct NewsTests {
  private func news(_ services: [ExportedService]) -> SiteAdvertisement {
    var news = SiteAdvertisement()
    #expect(news.export(services, within: .site).isEmpty)
    return news
  }

  private func site(_ name: String, _ relation: RemoteSite.Relation = .peer) throws -> SiteRecord {
    SiteRecord(name: try DNSLabel(name), relation: relation, trustDomain: "\(name).example")
  }

  private func names(in entries: BorderEntries, of site: String) -> Set<String> {
    Set(entries.byKey.compactMap { if $0.site == site, case .service(let service) = $1 { service.name } else { nil } })
  }

  @Test func `an export beyond the limits is named, and displaces none that comes before it`() throws {
    let old = try (0..<AdvertisementLimits.site.services).map { try service("old-\($0)") }
    var full = news(old)
    #expect(
      try full.export(old + [service("a")], within: .site) == ["shop/a is not exported: the limit is 500 services in 512 KiB"])
    #expect(full == news(old))
    #expect(try full.export([service("a.b"), service("c")], within: .site).count == 1)
    #expect(Array(full.services.keys) == ["shop/c"])
  }

  @Test(arguments: [(33, 1), (1, 2000), (20, 50)]) func `news beyond the limits is refused as a whole`(
    services: Int, workloads: Int
  ) throws {
    let own = news(try (0..<services).map { try service("s\($0)", workloads: workloads) })
    var (sender, bytes) = (AdvertisementChannel(isDialler: true, own: own, limits: .site, at: .zero), [UInt8]())
    sender.send(into: &bytes, at: .zero)
    var receiver = AdvertisementChannel(isDialler: false, own: SiteAdvertisement(), limits: .guest, at: .zero)
    #expect(throws: ByteError.tooLong) { try receiver.receive(bytes, at: .zero) }
    #expect(receiver.news == nil)
  }

  @Test func `a large service takes several entries, and comes out whole`() throws {
    var entries = BorderEntries()
    let (large, west) = (try service("large", workloads: 3000), try site("west"))
    entries.set(LinkStatus(), news: news([large]), of: west)
    #expect(entries.byKey.count > 3 && entries.byKey.values.allSatisfy { $0.bytes.count < 16_000 })
    let report = SiteView.Report(
      of: try NodeName("n1"), isLive: true,
      entries: Array(try BorderEntries(saved: entries.saved(atMilliseconds: 1)).byKey.values))
    #expect(Set(SiteView(west, [report], after: nil, atMilliseconds: 0).services.flatMap(\.workloads)) == Set(large.workloads))
  }

  @Test func `a site that finds the border full is named, and imported once there is room`() throws {
    var entries = BorderEntries()
    let (many, late) = (news(try (0..<500).map { try service("s\($0)") }), try site("c"))
    for name in ["a", "b", "c"] { entries.set(LinkStatus(), news: many, of: try site(name)) }
    #expect(["a", "b", "c"].map { names(in: entries, of: $0).count } == [500, 500, 0])
    #expect(entries.status(of: late.name)?.problem.hasPrefix("500 of its services are not imported") == true)
    entries.keep(sites: ["b", "c"])
    entries.set(LinkStatus(), news: many, of: late)
    #expect(names(in: entries, of: "c").count == 500 && entries.status(of: late.name)?.problem == "")
  }

  @Test func `of a guest only the invited services count, whatever it tells`() throws {
    var (entries, guest) = (BorderEntries(), try site("anna", .guest))
    guest.guestExports = ["shop/draft"]
    entries.set(LinkStatus(), news: news([try service("draft"), try service("payments")]), of: guest)
    #expect(names(in: entries, of: "anna") == ["draft"])
  }

  @Test(arguments: [
    ("east.n1.9000.web-0.shop", true), ("east.n1.9001.web-0.shop", false), ("east.n2.9000.web-0.shop", false),
    ("east.n1.9000.db-0.shop", false), ("north.n1.9000.web-0.shop", false), ("10.0.0.1", false),
    ("east.n1.9000.web-0.shop.x", false),
  ])
  func `a stream leads to an exported port of this site, and nowhere else`(host: String, isCarried: Bool) throws {
    let routes = try news([service("web")]).routes(into: DNSLabel("east"))
    #expect((SiteRoute(host: host).map(routes.contains) ?? false) == isCarried)
  }
}
