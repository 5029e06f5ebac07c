import Primitives
import SnapshotModel

/// Messages that several of Envoy's filters have.
extension Fields {
  private static let statuses: [String: UInt16] = [
    "OK": 200, "NoContent": 204, "MovedPermanently": 301, "Found": 302, "SeeOther": 303, "TemporaryRedirect": 307,
    "PermanentRedirect": 308, "BadRequest": 400, "Unauthorized": 401, "PaymentRequired": 402, "Forbidden": 403, "NotFound": 404,
    "MethodNotAllowed": 405, "NotAcceptable": 406, "ProxyAuthenticationRequired": 407, "RequestTimeout": 408, "Conflict": 409,
    "Gone": 410, "LengthRequired": 411, "PreconditionFailed": 412, "PayloadTooLarge": 413, "URITooLong": 414,
    "UnsupportedMediaType": 415, "RangeNotSatisfiable": 416, "ExpectationFailed": 417, "MisdirectedRequest": 421,
    "UnprocessableEntity": 422, "Locked": 423, "FailedDependency": 424, "UpgradeRequired": 426, "PreconditionRequired": 428,
    "TooManyRequests": 429, "RequestHeaderFieldsTooLarge": 431, "InternalServerError": 500, "NotImplemented": 501,
    "BadGateway": 502, "ServiceUnavailable": 503, "GatewayTimeout": 504, "HTTPVersionNotSupported": 505,
    "VariantAlsoNegotiates": 506, "InsufficientStorage": 507, "LoopDetected": 508, "NotExtended": 510,
    "NetworkAuthenticationRequired": 511,
  ]

  /// An `HttpStatus`, whose code is a name or a number.
  mutating func httpStatus(_ snake: String) -> UInt16? {
    message(snake) { status in
      guard let name = status.tree("code").text, Int(name) == nil else {
        return status.envoyInt("code", in: 100...599).map { UInt16($0) }
      }
      if Self.statuses[name] == nil {
        let hint = Spelling.nearest(to: name, among: Self.statuses.keys.sorted()).map { "did you mean '\($0)'?" }
        status.error("code", "'\(name.prefix(60))' is no status of Envoy", hint: hint ?? "write its number")
      }
      return Self.statuses[name]
    }
  }

  /// A `RuntimeFractionalPercent` in parts per million. There is no runtime here, so its default holds.
  mutating func runtimeFraction(_ snake: String) -> UInt32? {
    message(snake) { share in
      share.ignore("runtime_key", "runtimeKey")
      return share.message("default_value") { fraction in
        let denominator: Denominator = fraction.name("denominator") ?? .hundred
        return UInt32(min(1_000_000, (fraction.envoyInt("numerator") ?? 0) * denominator.parts))
      }
    }
  }

  /// The cluster and the timeout of a `GrpcService`. The `target_uri` of `google_grpc` stands for a cluster.
  mutating func grpcService(_ snake: String) -> (cluster: String, service: CalledService?, timeout: Duration?)? {
    message(snake) { service in
      let timeout = service.envoyDuration("timeout")
      let cluster = service.message("envoy_grpc") { envoy in
        envoy.ignore("authority")
        return envoy.requiredString(envoy.spelling("cluster_name"))
      }
      let target = service.message("google_grpc") { $0.requiredString($0.spelling("target_uri")) }
      if let cluster { return (cluster, CalledService(cluster: cluster), timeout) }
      return target.map { ($0, CalledService(target: $0), timeout) }
    }
  }

  /// Reads an Envoy `HeaderValue`, which may contain `%…%` command operators.
  mutating func headerValue() -> HeaderOperations.Field? {
    let name = requiredString("key").lowercased()
    let value = scalar("value") ?? ""
    HeaderValueForm.checkOperators(value, at: path / "value", into: &report)
    if value.utf8.contains(where: { $0 == 0 || $0 == ASCII.newline || $0 == ASCII.carriageReturn }) {
      error("value", "a header's value is one line")
    }
    return isChangeable(name, at: "key") ? HeaderOperations.Field(name: name, written: value) : nil
  }

  /// A `HeaderValueOption`.
  mutating func headerOption() -> HeaderChange? {
    let field = message("header") { $0.headerValue() }
    let written: AppendAction = name(spelling("append_action")) ?? .append
    let action = envoyBool("append").map { $0 ? .append : .overwrite } ?? written.action
    var mutation = field.map { HeaderChange(action, $0) }
    let keepsEmptyValue = envoyBool("keep_empty_value") ?? false
    mutation?.keepsEmptyValue = keepsEmptyValue
    return mutation
  }

  mutating func headerRemoval(_ name: String, at field: String) -> HeaderChange? {
    guard isChangeable(name.lowercased(), at: field) else { return nil }
    return HeaderChange(.remove, HeaderOperations.Field(name: Array(name.lowercased().utf8), value: []))
  }

  private mutating func isChangeable(_ name: String, at field: String) -> Bool {
    if name == "host" || name.hasPrefix(":") {
      error(field, "Envoy does not change '\(name.prefix(60))' here", hint: "write rewrite of a VirtualService instead")
    } else if !NameForm.isFieldName(name) {
      error(field, "'\(name.prefix(60))' is not a header's name")
    } else {
      return true
    }
    return false
  }
}

private enum Denominator: String, CaseIterable {
  case hundred = "HUNDRED"
  case tenThousand = "TEN_THOUSAND"
  case million = "MILLION"
  var parts: Int {
    switch self {
    case .hundred: 10_000
    case .tenThousand: 100
    case .million: 1
    }
  }
}

/// Envoy's `append_action`, in the order of its numbers.
enum AppendAction: String, CaseIterable {
  case append = "APPEND_IF_EXISTS_OR_ADD"
  case addIfAbsent = "ADD_IF_ABSENT"
  case overwrite = "OVERWRITE_IF_EXISTS_OR_ADD"
  case overwriteIfPresent = "OVERWRITE_IF_EXISTS"

  var action: HeaderChange.Action {
    switch self {
    case .append: .append
    case .addIfAbsent: .addIfAbsent
    case .overwrite: .overwrite
    case .overwriteIfPresent: .overwriteIfPresent
    }
  }
}

extension CalledService {
  /// Parses an Istio cluster name, such as `outbound|8081||ratelimit.default.svc.cluster.local`.
  init?(cluster: String) {
    guard cluster.hasPrefix("outbound|"), let name = ClusterName(cluster), let port = UInt16(name.port) else { return nil }
    self.init(named: name.host[...], port: port)
  }

  /// Parses a URL or `host:port`.
  init?(target: String) {
    let rest = target.firstRange(of: "://").map { target[$0.upperBound...] } ?? target[...]
    let parts = (rest.split(separator: "/").first ?? "").split(separator: ":")
    guard let host = parts.first, parts.count <= 2 else { return nil }
    let defaultPort: UInt16 = target.hasPrefix("https") ? 443 : 80
    guard let port = parts.count == 2 ? UInt16(parts[1]) : defaultPort else { return nil }
    self.init(named: host, port: port)
  }

  /// Drops a trailing dot or `.svc` from the host. The compiler later completes `name.namespace`, as a Pod's search domains would.
  init(named host: Substring, port: UInt16) {
    let stem = if host.hasSuffix(".") { host.dropLast() } else if host.hasSuffix(".svc") { host.dropLast(4) } else { host }
    self.init(host: stem.lowercased(), port: port)
  }
}
