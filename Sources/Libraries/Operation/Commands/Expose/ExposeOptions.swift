import AdminProtocol
import MeshObjects
import Primitives

extension HostOptions {
  static let commandOptions: [CommandOption] =
    CommandOption.section(
      "access",
      [
        .value("login", "ISSUER", "log users in at this OpenID provider"),
        .value("client-id", "ID", "the client that you have registered at the provider"),
        .value("client-secret", "FILE", "a file with the client's secret; - is standard input"),
        .value("scope", "SCOPE", "a scope to ask for (default: email and profile); repeatable"),
        .value("allow-user", "EMAIL", "admit only these users, *@DOMAIN or * for all, and the allowed groups; repeatable"),
        .value("allow-group", "GROUP", "admit only these groups, and the allowed users; repeatable"),
        .value("passwords", "FILE", "ask for a password of this htpasswd file"),
        .value("allow-from", "CIDR", "admit only clients at these addresses; repeatable"),
      ])
    + CommandOption.section(
      "requests and responses",
      [
        .value("path", "PREFIX", "send only the paths below this one to the target"),
        .flag("strip-path", "with --path: remove the prefix from requests"),
        .flag("whole-host", "with --path: confirm that access controls, limits and headers apply to the other paths, too"),
        .value(
          "redirect-from", "HOST", "add a second host name, which redirects to the first until you --remove it; repeatable"),
        .flag("hsts", "tell browsers to use only HTTPS for a year"),
        .flag("compress", "compress responses; their ETags become weak, which If-Match does not accept"),
        .value("max-body", "SIZE", "refuse longer request bodies with 413, such as 10MB"),
        .value("rate-limit", "RATE", "the requests of one client address at one gateway, such as 20/s, 100/m or 1000/h"),
        .value(
          "without", "OPTION", "remove an access control, limit or header from the host name; repeatable",
          values: .oneOf(Name.allCases.map(\.rawValue))),
      ])

  init(_ arguments: Arguments) throws {
    self.init()
    // Values are split at commas and spaces, except for groups, whose names may contain both.
    func list(_ name: String) throws(UsageError) -> [String]? {
      let values: [String] = arguments.allValues(name).flatMap {
        name == "allow-group" ? [$0[...]] : $0.split { $0 == "," || $0 == " " }
      }.map(String.init)
      if arguments.value(name) != nil, values.isEmpty || values.contains("") {
        throw UsageError("--\(name) is empty; to remove it, give --without \(name)")
      }
      return values.isEmpty ? nil : values
    }
    func file(_ name: String) throws -> [UInt8]? {
      guard let path = arguments.value(name) else { return nil }
      let bytes: [UInt8] = try ConfigSources.source("the file of --\(name)", reading: path == "-" ? "/dev/stdin" : path).bytes
      guard bytes.contains(where: { $0 > ASCII.space }) else { throw CommandFailure("the file of --\(name) is empty") }
      return bytes
    }
    for written in try list("without") ?? [] {
      guard let name = Name(rawValue: written) else {
        throw UsageError("--without takes \(alternatives(Name.allCases.map(\.rawValue))), not '\(written)'")
      }
      if arguments.value(written) != nil || arguments.flag(written) {
        throw UsageError("give either --\(written) or --without \(written)")
      }
      removed.insert(name)
    }
    provider = arguments.value("login")
    clientID = arguments.value("client-id")
    scopes = try list("scope")
    users = try list("allow-user")
    groups = try list("allow-group")
    sources = try list("allow-from")
    hsts = arguments.flag("hsts")
    compresses = arguments.flag("compress")
    stripsPath = arguments.flag("strip-path")
    if let provider, (try? HTTPURL(parsing: provider)) == nil {
      throw UsageError("--login is the provider's issuer, such as https://accounts.google.com, not '\(provider)'")
    }
    if let user = users?.first(where: { $0 != "*" && !$0.contains("@") }) {
      throw UsageError("--allow-user is an e-mail address, *@DOMAIN or *, not '\(user)'")
    }
    if let source = sources?.first(where: { AddressBlock($0) == nil }) {
      throw UsageError("--allow-from is an address or a block such as 192.0.2.0/24, not '\(source)'")
    }
    if stripsPath || removed.contains(.stripPath), arguments.value("path") == nil {
      throw UsageError("--strip-path goes with --path")
    }
    isForWholeHost = arguments.flag("whole-host")
    bodyBytes = try arguments.value("max-body").map { try Self.size($0) }
    rate = try arguments.value("rate-limit").map { try Self.rate($0) }
    clientSecret = try file("client-secret")
    passwords = try file("passwords")
  }

  /// `1m` is 1 MiB as in nginx, and `1MB` a million bytes as in Caddy.
  private static func size(_ text: String) throws(UsageError) -> Int {
    let units: [String: UInt64] = [
      "": 1, "b": 1, "kb": 1_000, "mb": 1_000_000, "gb": 1_000_000_000, "k": 1 << 10, "m": 1 << 20, "g": 1 << 30,
      "kib": 1 << 10,
      "mib": 1 << 20, "gib": 1 << 30,
    ]
    let digits: Substring = text.prefix(while: \.isNumber)
    guard let number = parseDecimal(digits.utf8, max: UInt64(UInt32.max)),
      let unit = units[text.dropFirst(digits.count).lowercased()],
      (1...UInt64(UInt32.max)).contains(number * unit)
    else { throw UsageError("--max-body is a size below 4GiB, such as 500kB or 10MB, not '\(text)'") }
    return Int(number * unit)
  }

  private static func rate(_ text: String) throws(UsageError) -> (requests: Int, seconds: Int) {
    let parts: [Substring] = text.split(separator: "/")
    // Units in seconds are accepted too, since `--list` prints them.
    let units: [Substring: Int] = ["s": 1, "m": 60, "h": 3_600, "1s": 1, "60s": 60, "3600s": 3_600]
    guard parts.count == 2, let requests = parseDecimal(parts[0].utf8, max: 100_000_000), requests > 0,
      let seconds = units[parts[1]]
    else {
      throw UsageError("--rate-limit is a number of requests in a second, minute or hour, such as 20/s, not '\(text)'")
    }
    return (Int(requests), seconds)
  }
}

/// Parses the operands and options of `expose` that map hosts and paths to their targets.
enum ExposeOperands {
  /// The host name in lower case, without a trailing dot.
  static func host(_ written: String) throws(UsageError) -> String {
    let host = (written.hasSuffix(".") ? String(written.dropLast()) : written).lowercased()
    let sample = Exposure(
      namespace: "default", service: "any", port: 80, issuer: ObjectKey(kind: .clusterIssuer, namespace: "", name: "any"))
    // A listener's host name has stricter rules than a certificate's.
    guard Exposure.isHost(host), !host.hasSuffix("."),
      !ChangeSet(sample.documents(for: host).map { ConfigSource(name: "expose", text: $0) }).hasErrors
    else {
      throw UsageError("'\(written)' is not a host name: write it like shop.example, in ASCII and without scheme, port or path")
    }
    return host
  }

  /// The path without its trailing slash; nil means all paths.
  static func path(_ arguments: Arguments) throws(UsageError) -> String? {
    guard let written = arguments.value("path") else { return nil }
    let segments: [Substring] = written.split(separator: "/")
    guard written.hasPrefix("/"),
      segments.allSatisfy({ $0 != "." && $0 != ".." && $0.utf8.allSatisfy(PercentEscape.isUnreserved) })
    else {
      throw UsageError("--path is a prefix such as /files, of letters, digits and -._~, not '\(written)'")
    }
    return segments.isEmpty ? nil : "/" + segments.joined(separator: "/")
  }

  struct Target {
    var name: String
    var port: UInt16
    var kind: Exposure.TargetKind = .service
    /// False for a service that has not started yet.
    var exists: Bool = true
  }

  /// Finds what the first operand names. That is a service of the namespace, else the host name of another service or a
  /// ServiceEntry, else an address outside the mesh. An unknown short name with a port is a service that has yet to start.
  static func target(_ written: String, in namespace: String, _ arguments: Arguments, _ client: AdminClient) throws -> Target {
    let (name, operandPort): (String, UInt16?) = try split(written)
    let optionPort: UInt16? = try arguments.port("port")
    let portsAgree: Bool = operandPort == nil || optionPort == nil || operandPort == optionPort
    guard portsAgree else { throw UsageError("'\(written)' and --port name different ports") }
    let wanted: UInt16? = operandPort ?? optionPort
    let seenByGateways = try client.call(AdminAPI.services, query: "from=\(GatewayDefinition.defaultNamespace)")
    let inNamespace = try client.call(AdminAPI.services).filter { $0.namespace == namespace }
    let isShort: Bool = !name.contains(".") && !name.contains(":")
    let service: ServiceInfo? = inNamespace.first { isShort && $0.host.hasPrefix("\(name).\(namespace).svc.") }
    guard
      let found = service
        ?? (inNamespace + seenByGateways).first(where: { $0.host == name || $0.host.hasPrefix(name + ".svc.") })
    else {
      if !isShort || name == "localhost" {
        guard let wanted else {
          throw UsageError("\(name) is no service of the mesh; give its port, as in \(AddressForm.hostPort(name, 8000))")
        }
        return Target(name: name == "localhost" ? "127.0.0.1" : AddressForm.canonical(name), port: wanted, kind: .address)
      }
      // If the user gives a port, the service need not be running yet.
      if let wanted { return Target(name: name, port: wanted, exists: false) }
      let near = Spelling.nearest(to: name, among: inNamespace.map(\.name)).map { "did you mean '\($0)'?" }
      throw CommandFailure("there is no service '\(name)' in \(namespace); \(near ?? "start it first, or name its --port")")
    }
    if service?.absent == true, let wanted { return Target(name: name, port: wanted, exists: false) }
    let ports = Set(found.ports.compactMap { UInt16($0.prefix { $0 != "/" }) }).sorted()
    guard let port = wanted ?? (ports.count == 1 ? ports.first : nil), ports.contains(port) else {
      throw CommandFailure("choose a port of \(name) with --port: it has \(ports.map { "\($0)" }.joined(separator: ", "))")
    }
    return service == nil ? Target(name: found.host, port: port, kind: .hostname) : Target(name: name, port: port)
  }

  /// Splits a target such as `web`, `web:8000`, `:8000` or `http://[::1]:8000`. The port is nil unless it is written.
  private static func split(_ written: String) throws(UsageError) -> (name: String, port: UInt16?) {
    if AddressForm.isAddress(written) { return (written, nil) }
    guard !written.lowercased().hasPrefix("https://") else {
      throw UsageError("for a server with TLS, apply a ServiceEntry and a DestinationRule, and expose the entry's host name")
    }
    let bare: String = written.lowercased().hasPrefix("http://") ? String(written.dropFirst(7)) : written
    guard let url = try? HTTPURL(parsing: "http://\(bare.hasPrefix(":") ? "127.0.0.1" : "")\(bare)"), url.target == "/" else {
      throw UsageError("'\(written)' is no target: write a service, the host name of a ServiceEntry, or ADDRESS:PORT")
    }
    return (url.host, bare.contains(":") && !bare.hasSuffix("]") ? url.port : nil)
  }
}
