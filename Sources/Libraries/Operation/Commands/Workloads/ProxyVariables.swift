/// The environment variables that decide whether the calls of a program without capture go through the mesh.
enum ProxyVariables {
  /// Go prefers the upper-case name, and curl reads only the other.
  static let plain: [String] = ["http_proxy", "HTTP_PROXY"]
  /// gRPC libraries prefer these even for plaintext calls. They stay, since HTTPS to the outside may need them.
  private static let others: [String] = ["grpc_proxy", "https_proxy", "HTTPS_PROXY"]
  private static let exceptions: [String] = ["no_proxy", "NO_PROXY"]
  private static let loopback: Set<Substring> = ["localhost", "127.0.0.1", "127.0.0.0/8", "::1"]

  static func leading(to proxy: String) -> [String: String] { Dictionary(uniqueKeysWithValues: plain.map { ($0, proxy) }) }

  /// Names the inherited variables that lead calls past the mesh. Their values may have passwords, so they are not shown.
  static func warning(about environment: [String: String]) -> String? {
    let proxies = others.filter { environment[$0]?.isEmpty == false }
    let lists = exceptions.filter { name in
      !(environment[name] ?? "").split { $0 == "," || $0 == " " }.allSatisfy(loopback.contains)
    }
    guard case let names = proxies + lists, !names.isEmpty else { return nil }
    return "the program inherits \(names.joined(separator: ", ")), so some of its calls may bypass the mesh and its policies; "
      + "to prevent that, put before mesh-node: env \(names.map { "-u \($0)" }.joined(separator: " "))"
  }
}
