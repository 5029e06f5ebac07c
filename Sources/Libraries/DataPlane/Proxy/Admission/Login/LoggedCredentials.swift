import HTTPCodec
import Primitives
import SnapshotModel
import Traffic

/// Keeps API keys and the codes of OpenID Connect out of access logs and traces.
enum LoggedCredentials {
  /// Changes the request's targets, so it must have ended.
  static func mask(in exchange: Exchange) {
    let known: [SecretParameter] = exchange.snapshot.settings.secretParameters
    let isCallback: Bool = exchange.pipeline?.gateway.login?.isCallback ?? false
    if known.isEmpty, !isCallback { return }
    let places: [String?] = [
      nil, exchange.route?.origin?.namespace, exchange.peers.destination.map { exchange.snapshot.workloads[$0].namespace },
    ]
    let names: [[UInt8]] = known.filter { places.contains($0.namespace) }.map(\.name) + (isCallback ? [Array("code".utf8)] : [])
    guard let masked = exchange.head.masking(names, in: exchange.head.target) else { return }
    if let sent = exchange.original.target.flatMap({ exchange.head.masking(names, in: $0) }) {
      exchange.head.setTarget(path: sent.path, query: sent.query)
      exchange.original.target = exchange.head.target
      if exchange.head.headers.contains(.originalPath) {
        exchange.head.headers.set(Names.originalPath, sent.path + [ASCII.questionMark] + sent.query)
      }
    }
    exchange.head.setTarget(path: masked.path, query: masked.query)
  }
}
