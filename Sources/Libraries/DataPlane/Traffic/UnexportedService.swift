import Primitives
import SnapshotModel

/// A name below `clusterset.local` to which the caller has no route. It belongs to the mesh, so the call never goes outside.
public struct UnexportedService: Sendable {
  /// `%RESPONSE_CODE_DETAILS%` where no site exports the service.
  public static let details: String = "service_not_exported"
  private static let zone: [UInt8] = Array(".\(ExportedService.domain)".utf8)

  public let reply: LocalReply

  /// Nil for a host of any other domain.
  public init?(_ host: some BidirectionalCollection<UInt8>, port: UInt16, _ snapshot: MeshSnapshot) {
    guard Self.isInZone(host) else { return nil }
    let text = Self.canonical(String(decoding: host, as: UTF8.self))
    let name = Self.name(of: text)
    if snapshot.firstService(where: { $0.host == text }) == nil {
      let words =
        ExportedService.wholeHost(of: text).map {
          "site \(text.prefix { $0 != "." }) does not export \(Self.name(of: $0)); see: mesh-node site list"
        }
        ?? "no site exports \(name); apply a ServiceExport in the site that runs it"
      reply = LocalReply(status: 503, body: words, flags: .noRouteFound, details: Self.details)
    } else {
      let words =
        "\(name) is exported, but the caller has no route to its port \(port); check the port, its protocol and Sidecars"
      reply = LocalReply(status: 503, body: words, flags: .noRouteFound, details: LocalReply(.noRoute).details)
    }
  }

  static func isInZone(_ host: some BidirectionalCollection<UInt8>) -> Bool {
    let name = host.dropLast(host.last == UInt8(ascii: ".") ? 1 : 0)
    return name.count > zone.count && name.suffix(zone.count).elementsEqual(zone) { ASCII.lowercased($0) == $1 }
  }

  /// `shop/reviews` for `reviews.shop.svc.clusterset.local`; a host of another form stays as it is.
  public static func name(of authority: String) -> String {
    let host = canonical(authority)
    return MeshNames.service(ofHost: host, domain: ExportedService.domain).map { "\($0.namespace)/\($0.name)" } ?? host
  }

  private static func canonical(_ authority: String) -> String {
    let host = authority.prefix { $0 != ":" }.lowercased()
    return host.hasSuffix(".") ? String(host.dropLast()) : host
  }
}
