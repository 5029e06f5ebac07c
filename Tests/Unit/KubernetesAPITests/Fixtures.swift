import HTTPCodec
import Primitives
import Testing

@testable import KubernetesAPI

/// With single quotes for double ones.
func json(_ text: String) throws -> JSONValue {
  try JSONValue(parsing: Array(text.replacing("'", with: "\"").utf8), limits: KubernetesLimits.body)
}

func resource(_ kind: String) throws -> Resource { try #require(Catalog.builtIn.first { $0.kind == kind }) }

func request(_ method: String, _ path: String, query: String? = nil, type: PatchType? = nil) throws -> ResourceRequest? {
  let headers = type.map { [HTTPField("content-type", $0.rawValue)] } ?? []
  return try ResourceRequest(HTTPRequest(method, path, query: query, authority: "test", headers: headers), in: Catalog())
}

func refusal<Value>(_ body: () throws -> Value) -> StatusError.Reason? {
  do { _ = try body() } catch { return (error as? StatusError)?.reason ?? .internalError }
  return nil
}

extension SeededGenerator {
  mutating func pick<Element>(_ elements: [Element]) -> Element { elements[index(below: elements.count)] }

  /// Of words that mean something to patches.
  mutating func value(depth: Int) -> JSONValue {
    let words = [
      "spec", "ports", "port", "metadata", "finalizers", "$patch", "delete", "$setElementOrder/ports", "selector", ".",
    ]
    switch depth == 0 ? 0 : index(below: 5) {
    case 0: return pick([.null, .integer(1), .integer(2)] + words.map { JSONValue.string($0) })
    case 1: return .array((0..<index(below: 3)).map { _ in value(depth: depth - 1) })
    default: return .object(Dictionary((0..<index(below: 5)).map { _ in (pick(words), value(depth: depth - 1)) }) { $1 })
    }
  }
}
