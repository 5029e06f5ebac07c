import HTTPCodec
import Primitives
import SnapshotModel
import Traffic

/// Keeps API keys and the codes of OpenID Connect out of access logs and traces.
enum LoggedCredentials {
  /// Masks credentials in the URLs of a request, which must have ended. Returns the new range of the pre-rewrite URL.
  static func mask(in exchange: Exchange) -> Range<Int>? {
    assert(exchange.phase.isIdle, "a request that may still be sent keeps its credentials")
    var original = exchange.original.target
    let known: [SecretParameter] = exchange.snapshot.settings.secretParameters
    let isCallback: Bool = exchange.pipeline?.gateway.login?.isCallback ?? false
    if known.isEmpty, !isCallback { return original }
    let places: [String?] = [
      nil, exchange.route?.origin?.namespace, exchange.peers.destination.map { exchange.snapshot.workloads[$0].namespace },
    ]
    let names: [[UInt8]] = known.filter { places.contains($0.namespace) }.map(\.name) + (isCallback ? [Array("code".utf8)] : [])
    if let sent = exchange.head.headers.value(.originalPath).flatMap({ exchange.head.masking(names, in: $0) }) {
      exchange.head.headers.set(Names.originalPath, sent.path + [ASCII.questionMark] + sent.query)
    }
    guard let masked = exchange.head.masking(names, in: exchange.head.target) else { return original }
    if let sent = original.flatMap({ exchange.head.masking(names, in: $0) }) {
      exchange.head.setTarget(path: sent.path, query: sent.query)
      original = exchange.head.target
    }
    exchange.head.setTarget(path: masked.path, query: masked.query)
    return original
  }
}
