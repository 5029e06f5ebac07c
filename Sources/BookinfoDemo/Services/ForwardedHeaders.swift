import HTTPCodec
import Primitives

/// The request headers that are propagated to every outgoing call (Istio: "distributed tracing", Bookinfo).
enum ForwardedHeaders {
  static let common = [
    "x-request-id", "x-ot-span-context", "x-datadog-trace-id", "x-datadog-parent-id", "x-datadog-sampling-priority",
    "traceparent", "tracestate", "x-cloud-trace-context", "grpc-trace-bin", "sw8", "user-agent", "cookie", "authorization",
    "jwt",
  ]
  static let b3 = ["x-b3-traceid", "x-b3-spanid", "x-b3-parentspanid", "x-b3-sampled", "x-b3-flags"]

  /// Returns the headers that details and reviews propagate unchanged: the common headers and `end-user`.
  static func fromService(_ incoming: [HTTPField]) -> [HTTPField] { select(common + b3 + ["end-user"], from: incoming) }

  /// Returns the headers that productpage propagates. `end-user` comes from the session, never from the client. The B3 trace id,
  /// span id and sampling decision are included if the ids are well-formed.
  static func fromProductPage(_ incoming: [HTTPField], user: String?) -> [HTTPField] {
    var outgoing = select(common, from: incoming)
    if isB3ID(incoming["x-b3-traceid"], digits: [16, 32]), isB3ID(incoming["x-b3-spanid"], digits: [16]) {
      outgoing += select(["x-b3-traceid", "x-b3-spanid", "x-b3-sampled"], from: incoming)
    }
    if let user { outgoing.add("end-user", user) }
    return outgoing
  }

  private static func select(_ names: [String], from incoming: [HTTPField]) -> [HTTPField] {
    names.flatMap { name in incoming.filter { $0.name == name } }
  }

  private static func isB3ID(_ value: String?, digits: [Int]) -> Bool {
    guard let value = value?.utf8, digits.contains(value.count) else { return false }
    return value.allSatisfy { ASCII.hexValue($0) != nil }
  }
}
