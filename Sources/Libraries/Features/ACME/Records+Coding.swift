import Primitives

// Records are JSON, so that a later version can add fields. What is missing or malformed is read as empty.

extension JSONValue {
  fileprivate init(record: [UInt8]) { self = (try? JSONValue(parsing: record, limits: ACMELimits.answer)) ?? .null }

  fileprivate static func fields(_ members: [String: JSONValue?]) -> JSONValue { .object(members.compactMapValues(\.self)) }
  fileprivate static func count(_ value: some BinaryInteger) -> JSONValue { .number("\(UInt64(clamping: value))") }

  /// Reads a time or a count. It is bounded, so that sums cannot overflow.
  fileprivate func boundedNumber(_ name: String) -> Int64? { self[name]?.unsigned.map { Int64(min($0, 1 << 40)) } }
  fileprivate func words(_ name: String) -> String { self[name]?.string ?? "" }
  fileprivate func challenges(_ name: String) -> [Issuance.Challenge] {
    (self[name]?.array ?? []).compactMap { item in
      ChallengeKind(rawValue: item.words("kind")).map {
        Issuance.Challenge(
          kind: $0, name: item.words("name"), url: item.words("url"), proof: item.words("proof"),
          solver: Int(item.boundedNumber("solver") ?? 0))
      }
    }
  }

  fileprivate init(_ challenges: [Issuance.Challenge]) {
    self = .array(
      challenges.map {
        .object([
          "kind": .string($0.kind.rawValue), "name": .string($0.name), "url": .string($0.url), "proof": .string($0.proof),
          "solver": .count($0.solver),
        ])
      })
  }
}

extension Issuance {
  public init(record: [UInt8]) {
    let json = JSONValue(record: record)
    request = json.words("request")
    issuer = json.words("issuer")
    server = json.words("server")
    secretVersion = json["secretVersion"]?.unsigned
    if let start = json.boundedNumber("notBefore"), let end = json.boundedNumber("notAfter") {
      held = Held(notBefore: start, notAfter: end, identifier: json["identifier"]?.string)
    }
    if let start = json.boundedNumber("windowStart"), let end = json.boundedNumber("windowEnd"), start < end {
      advice.window = start..<end
    }
    advice.renewal = json.boundedNumber("renewal")
    advice.nextQuestion = json.boundedNumber("nextQuestion") ?? 0
    if let item = json["order"], let phase = Phase(rawValue: item.words("phase")), let key = Base64.decode(item.words("key")) {
      order = Order(
        key: key, phase: phase, since: item.boundedNumber("since") ?? 0, url: item.words("url"),
        challenges: item.challenges("challenges"),
        stumbles: Int(item.boundedNumber("stumbles") ?? 0), warning: item["warning"]?.string, subject: item.words("subject"),
        failures: Int(item.boundedNumber("failures") ?? 0), refusals: Int(item.boundedNumber("refusals") ?? 0))
    }
    leftovers = json.challenges("leftovers")
    let ofIssuer: String = Validation.account(issuer, at: server)
    validations = (json["validations"]?.array ?? []).map {
      Validation(name: $0.words("name"), time: $0.boundedNumber("time") ?? 0, account: $0["account"]?.string ?? ofIssuer)
    }
    failedKind = ChallengeKind(rawValue: json.words("failedKind"))
    failures = Int(json.boundedNumber("failures") ?? 0)
    problem = json["problem"]?.string
    pauseEnd = json.boundedNumber("pauseEnd") ?? 0
    embargo = json.boundedNumber("embargo") ?? 0
    issuedAt = json.boundedNumber("issuedAt") ?? 0
    embargoScope = json.words("embargoScope")
  }

  public var record: [UInt8] {
    var fields: [String: JSONValue?] = [
      "request": .string(request), "issuer": .string(issuer), "server": .string(server), "leftovers": JSONValue(leftovers),
      "failures": .count(failures), "pauseEnd": .count(pauseEnd), "embargo": .count(embargo), "issuedAt": .count(issuedAt),
      "nextQuestion": .count(advice.nextQuestion), "embargoScope": .string(embargoScope),
    ]
    let times: [String: Int64?] = [
      "notBefore": held?.notBefore, "notAfter": held?.notAfter, "windowStart": advice.window?.lowerBound,
      "windowEnd": advice.window?.upperBound, "renewal": advice.renewal,
    ]
    let texts: [String: String?] = ["identifier": held?.identifier, "failedKind": failedKind?.rawValue, "problem": problem]
    for (name, time) in times { fields[name] = time.map { JSONValue.count($0) } }
    for (name, text) in texts { fields[name] = text.map(JSONValue.string) }
    fields["secretVersion"] = secretVersion.map { JSONValue.count($0) }
    fields["validations"] = JSONValue.array(
      validations.map { .object(["name": .string($0.name), "time": .count($0.time), "account": .string($0.account)]) })
    if let order {
      fields["order"] = JSONValue.fields([
        "key": .string(Base64.encode(order.key)), "phase": .string(order.phase.rawValue), "since": .count(order.since),
        "url": .string(order.url), "challenges": JSONValue(order.challenges), "stumbles": .count(order.stumbles),
        "warning": order.warning.map(JSONValue.string), "subject": .string(order.subject), "failures": .count(order.failures),
        "refusals": .count(order.refusals),
      ])
    }
    return JSONValue.fields(fields).text
  }
}

extension AccountRecord {
  public init(record: [UInt8]) {
    let json = JSONValue(record: record)
    request = json.words("request")
    url = json["url"]?.string
    thumbprint = json.words("thumbprint")
    problem = json["problem"]?.string
    failures = Int(json.boundedNumber("failures") ?? 0)
    pauseEnd = json.boundedNumber("pauseEnd") ?? 0
    certificateVersion = json["certificateVersion"]?.unsigned
  }

  public var record: [UInt8] {
    JSONValue.fields([
      "request": .string(request), "url": url.map(JSONValue.string), "thumbprint": .string(thumbprint),
      "problem": problem.map(JSONValue.string), "failures": .count(failures), "pauseEnd": .count(pauseEnd),
      "certificateVersion": certificateVersion.map { JSONValue.count($0) },
    ]).text
  }
}

/// The record from which gateways answer the challenges of one certificate.
public struct ServedChallenges: Hashable, Sendable {
  public let challenges: [Issuance.Challenge]
  /// Only the gateways of this namespace answer; nil: all.
  public let namespace: String?

  public init(_ challenges: [Issuance.Challenge], namespace: String?) {
    self.challenges = challenges
    self.namespace = namespace
  }

  public init(record: [UInt8]) {
    let json = JSONValue(record: record)
    self.init(json.challenges("challenges"), namespace: json["namespace"]?.string)
  }

  public var record: [UInt8] {
    JSONValue.fields(["challenges": JSONValue(challenges), "namespace": namespace.map(JSONValue.string)]).text
  }
}
