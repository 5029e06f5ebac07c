import HTTPCodec
import Primitives
import SnapshotModel

/// Preserves header name case (Istio, `preserveHttp1HeaderCase`), mesh-wide or for a `LegacyHTTP` workload, whose reason phrases
/// are kept too. Nodes use HTTP/2 between them, so they carry the HTTP/1 case in `x-mesh-header-case`. That header is trusted
/// only from nodes, is removed unread from anyone else, and never reaches an application or client.
struct HeaderCase {
  let exchange: Exchange

  var isKept: Bool { exchange.attempt.isLegacyHTTP || exchange.manager.defaults.headers.preservesCase }

  /// The header name case that the calling node's client used; nil unless the caller is a node with an HTTP/1 client.
  var spellingsOfCaller: [UInt8]? {
    guard exchange.caller.port.isMeshInbound, exchange.caller.peer != nil, !exchange.caller.isInner else { return nil }
    return Self.told(exchange.head.headers)
  }

  /// The header name case that the responding node's application used; nil if the upstream is not a node.
  func spellings(of answer: HeaderBlock) -> [UInt8]? { exchange.attempt.isMesh ? Self.told(answer) : nil }

  private static func told(_ headers: HeaderBlock) -> [UInt8]? {
    guard let value = headers.value(.headerCase), value.count <= ProxyLimits.spellingsBytesMax else { return nil }
    return headers.copy(value)
  }

  /// Sends the client's header name case to the next node, or restores it. An empty list signals that this node can read one.
  func spellRequest() {
    if exchange.caller.isHTTP2, exchange.original.spellings == nil { return }
    let names = exchange.original.spellings ?? exchange.head.headers.spellings(limit: ProxyLimits.spellingsBytesMax)
    if exchange.attempt.isMesh { exchange.head.headers.set(Names.headerCase, names) } else { exchange.head.respell(names.span) }
  }

  /// Sends a response's header name case to a node that sent the request's, or restores it for a client.
  func spell(_ answer: inout HeaderBlock, as told: [UInt8]?) {
    if exchange.caller.isHTTP2, exchange.original.spellings == nil { return }
    let names = told ?? answer.spellings(limit: ProxyLimits.spellingsBytesMax)
    if exchange.original.spellings == nil {
      answer.respell(names.span)
    } else if !names.isEmpty {
      answer.set(Names.headerCase, names)
    }
  }

  /// The application's reason phrase, taken from the status line or forwarded by the application's node.
  func reasonPhrase(of response: borrowing ResponseHead) -> [UInt8] {
    guard exchange.attempt.isMesh, let told = response.headers.value(.reasonPhrase) else { return response.reasonPhrase }
    return response.headers.copy(told)
  }

  /// Sends the reason phrase to a node that sent its client's header name case, or restores it for a client.
  func keep(_ reasonPhrase: [UInt8], in response: inout ResponseHead) {
    if exchange.original.spellings == nil {
      response.rewrite(reasonPhrase: reasonPhrase)
    } else if reasonPhrase.count <= ProxyLimits.spellingsBytesMax {
      response.headers.set(Names.reasonPhrase, reasonPhrase)
    }
  }
}
