import Primitives
import SnapshotModel

// Shorthands for protobuf messages that many xDS resources contain.

/// `host:port`, an IPv6 address in brackets.
func authority(_ host: String, _ port: UInt16) -> String { "\(bracketed(host)):\(port)" }

func bracketed(_ host: String) -> String { host.utf8.contains(UInt8(ascii: ":")) && !host.hasPrefix("[") ? "[\(host)]" : host }

extension V3.Address {
  static var unixPrefix: String { "unix://" }

  init(_ host: String, port: UInt16) {
    self.init()
    if host.hasPrefix(Self.unixPrefix) {
      self.pipe.path = String(host.dropFirst(Self.unixPrefix.count))
    } else {
      self.socketAddress.address = host
      self.socketAddress.portValue = Int(port)
    }
  }
}

extension V3.ConfigSource {
  static var aggregated: Self {
    Self {
      $0.ads = .init()
      $0.resourceApiVersion = .v3
    }
  }
}

extension V3.Struct {
  init(_ texts: [String: String]) {
    self.init()
    self.fields = texts.mapValues { text in V3.Value { $0.stringValue = text } }
  }
}

extension V3.FractionalPercent {
  init(partsPerMillion: UInt32) {
    self.init()
    self.numerator = Int(partsPerMillion)
    self.denominator = .million
  }
}

extension V3.StringMatcher {
  init(equalTo text: String) { self.init { $0.exact = text } }
  init(matching regex: String) { self.init { $0.safeRegex.regex = regex } }

  init(_ match: StringMatch) {
    switch match {
    case .exact(let text): self.init(equalTo: text.decoded)
    case .prefix(let text) where !text.isEmpty: self.init { $0.prefix = text.decoded }
    case .regex(let pattern): self.init(matching: pattern.source)
    case .prefix, .present: self.init(matching: ".*")
    }
  }
}

extension V3.HeaderMatcher {
  /// - Parameter value: if nil, the header only has to be present.
  init(_ name: String, value: V3.StringMatcher?) {
    self.init()
    self.name = name
    if let value { self.stringMatch = value } else { self.presentMatch = true }
  }
}

extension V3.HeaderValue {
  init(_ name: String, text: String) {
    self.init()
    self.key = name
    self.value = text
  }
}

extension V3.HeaderValueOption {
  /// - Parameter format: the header's value, in which Envoy expands command operators such as `%ENVIRONMENT(X)%`.
  init(_ name: String, format: String, appends: Bool = false) {
    self.init()
    self.header = V3.HeaderValue(name, text: format)
    self.appendAction = appends ? .appendIfExistsOrAdd : .overwriteIfExistsOrAdd
    if format.isEmpty { self.keepEmptyValue = true }
  }

  init(_ field: HeaderOperations.Field, appends: Bool) {
    let text = field.value.decoded
    self.init(field.name.decoded, format: field.format == nil ? text.replacing("%", with: "%%") : text, appends: appends)
  }
}

extension V3.DataSource {
  init(inline text: String) { self.init { $0.inlineString = text } }
  init(path: String) { self.init { $0.filename = path } }
  init(pem saved: [UInt8]) { self.init(inline: PEMText(saved).inline) }
  init(pemOrPath text: String) { self = PEMText.isInline(text) ? Self(pem: Array(text.utf8)) : Self(path: text) }
}

/// A message that names an extension of Envoy and holds its configuration.
protocol ExtensionSchema: MessageSchema {
  var name: Field<String> { get }
  var typedConfig: Field<V3.AnyMessage> { get }
}

extension Message where Schema: ExtensionSchema {
  init(_ name: String, _ configuration: V3.AnyMessage) {
    self.init()
    self[dynamicMember: \.name] = name
    self[dynamicMember: \.typedConfig] = configuration
  }
}

extension V3.GrpcService {
  init(_ service: CalledService, cluster: String, timeout: Duration) {
    self.init()
    self.envoyGrpc.clusterName = cluster
    self.envoyGrpc.authority = service.host
    self.timeout = timeout
  }
}

extension V3.HttpUri {
  init(_ service: CalledService, path: String, cluster: String, timeout: Duration) {
    self.init()
    self.uri = "http://\(service.host)\(path)"
    self.cluster = cluster
    self.timeout = timeout
  }
}
