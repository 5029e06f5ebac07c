import HTTPCodec
import Primitives
import SnapshotModel
import Telemetry

/// A request's check by an authorizer that speaks HTTP (Envoy, `ext_authz` with `http_service`).
extension ExternalAuthorizer.HTTPForm {
  private static let always = ["authorization"].map { Array($0.utf8) }

  /// The headers of the check request, with lower-case names.
  ///
  /// - Parameter values: fill in operators such as `%REQ(:path)%` in the added fields.
  public func fields(for request: CheckRequest.HTTP, values: some CommandValues) -> [CheckResponse.Field] {
    var fields: [CheckResponse.Field] = []
    for field in request.headers where Self.mayBeTold(field.name) {
      guard Self.always.contains(field.name) || told.matches(field.name), !added.contains(where: { $0.name == field.name })
      else {
        continue
      }
      fields.append(CheckResponse.Field(name: field.name, value: field.value))
    }
    let filled = HeaderOperations(remove: [], set: added, add: []).filled(by: values).set
    return fields + filled.map { CheckResponse.Field(name: $0.name, value: $0.value) }
  }

  /// Headers about the client's own connection and body are not forwarded to the authorizer.
  private static func mayBeTold(_ name: [UInt8]) -> Bool {
    guard let name = HeaderName(bytes: name), !name.known.isFraming else { return false }
    switch name.known {
    case .host, .expect, .keepAlive, .proxyConnection: return false
    default: return true
    }
  }

  /// Converts the authorizer's HTTP response into a decision.
  public func response(status: Int, _ headers: HeaderBlock, _ body: [UInt8]) -> CheckResponse {
    let all = headers.fields.filter { !$0.isRemoved }.map { field in
      CheckResponse.Field(name: headers.copy(field.name).map(ASCII.lowercased), value: headers.copy(field.value))
    }
    let fields = all.filter { $0.name != Self.removal }
    switch status {
    case 200:
      var changes = CheckResponse.Changes()
      // Headers that describe the authorizer's own response are copied to the request only if they are listed by name.
      let takesAll = toApplication == [.present]
      changes.requestFields = fields.filter {
        toApplication.matches($0.name) && !(takesAll && Self.describesAnswer($0.name))
      }
      changes.responseFields = fields.filter { toClient.matches($0.name) }.map {
        CheckResponse.Field(name: $0.name, value: $0.value, action: .append)
      }
      changes.removedFields = all.filter { $0.name == Self.removal }.flatMap { field in
        field.value.split { $0 == ASCII.comma || $0 == ASCII.space || $0 == ASCII.tab }.map { $0.map(ASCII.lowercased) }
      }
      return .allowed(changes)
    case 500...: return .failed(CheckResponse.Answer())
    default:
      var answer = CheckResponse.Answer()
      answer.status = UInt16(clamping: status)
      answer.body = body
      answer.fields = fields.filter {
        toDeniedClient.isEmpty || Self.alwaysTold.contains($0.name) || toDeniedClient.matches($0.name)
      }
      return .denied(answer)
    }
  }

  private static func describesAnswer(_ name: [UInt8]) -> Bool {
    name.starts(with: "content-".utf8) || ["date", "etag", "server", "vary"].contains { name.elementsEqual($0.utf8) }
  }

  /// This header lists the headers to remove before the request reaches the application.
  private static let removal = Array("x-envoy-auth-headers-to-remove".utf8)
  private static let alwaysTold = ["location", "www-authenticate"].map { Array($0.utf8) }
}

/// Supplies `%…%` operator values for calls that the proxy originates, for which only the headers are known.
extension CheckRequest.HTTP: CommandValues {
  public func append(_ command: CommandOperator, to out: inout [UInt8]) {
    guard case .field(.request, let name, let other, let hasQuery) = command else { return }
    let value = (headers.first { $0.name == name } ?? headers.first { $0.name == other })?.value ?? []
    out += value.prefix { hasQuery || $0 != ASCII.questionMark }
  }
}

extension [ValueMatch] {
  fileprivate func matches(_ name: [UInt8]) -> Bool { contains { $0.matches(name.span) } }
}
