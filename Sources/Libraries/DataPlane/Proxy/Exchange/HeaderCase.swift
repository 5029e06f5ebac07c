import HTTPCodec
import Primitives
import SnapshotModel

/// The case of field names (Istio, `preserveHttp1HeaderCase`), kept for the whole mesh or for calls to a `LegacyHTTP` workload,
/// whose reason phrases are kept, too. A node passes HTTP/1 names on as they were written. Nodes speak HTTP/2 to each other, so there
/// one tells the other in `x-mesh-header-case`. Only a node is trusted: from anybody else that field is removed unread, and no
/// application or client ever sees it.
struct HeaderCase {
  let exchange: Exchange

  var isKept: Bool { exchange.attempt.isLegacyHTTP || exchange.manager.defaults.headers.preservesCase }

  /// The names' case at the client of a calling node; nil where the caller is no node, or its client speaks no HTTP/1.
  var spellingsOfCaller: [UInt8]? {
    guard exchange.caller.port.isMeshInbound, exchange.caller.peer != nil, !exchange.caller.isInner else { return nil }
    return Self.told(exchange.head.headers)
  }

  /// The names' case at the application of the node that answers; nil where no node answers.
  func spellings(of answer: HeaderBlock) -> [UInt8]? { exchange.attempt.isMesh ? Self.told(answer) : nil }

  private static func told(_ headers: HeaderBlock) -> [UInt8]? {
    guard let value = headers.value(.headerCase), value.count <= ProxyLimits.spellingsBytesMax else { return nil }
    return headers.copy(value)
  }

  /// Tells the next node of a client's names, or writes them as that client did. An empty list tells that this side can read one.
  func spellRequest() {
    if exchange.caller.isHTTP2, exchange.original.spellings == nil { return }
    let names = exchange.original.spellings ?? exchange.head.headers.spellings(limit: ProxyLimits.spellingsBytesMax)
    if exchange.attempt.isMesh { exchange.head.headers.set(Names.headerCase, names) } else { exchange.head.respell(names.span) }
  }

  /// The same for an answer: to a node that has told its client's names, and to a client.
  func spell(_ answer: inout HeaderBlock, as told: [UInt8]?) {
    if exchange.caller.isHTTP2, exchange.original.spellings == nil { return }
    let names = told ?? answer.spellings(limit: ProxyLimits.spellingsBytesMax)
    if exchange.original.spellings == nil {
      answer.respell(names.span)
    } else if !names.isEmpty {
      answer.set(Names.headerCase, names)
    }
  }

  /// The reason phrase of the application: as it came, or as its node tells it.
  func reasonPhrase(of response: borrowing ResponseHead) -> [UInt8] {
    guard exchange.attempt.isMesh, let told = response.headers.value(.reasonPhrase) else { return response.reasonPhrase }
    return response.headers.copy(told)
  }

  /// Tells it to a node that has told its client's names, or writes it for a client.
  func keep(_ reasonPhrase: [UInt8], in response: inout ResponseHead) {
    if exchange.original.spellings == nil {
      response.rewrite(reasonPhrase: reasonPhrase)
    } else if reasonPhrase.count <= ProxyLimits.spellingsBytesMax {
      response.headers.set(Names.reasonPhrase, reasonPhrase)
    }
  }
}
