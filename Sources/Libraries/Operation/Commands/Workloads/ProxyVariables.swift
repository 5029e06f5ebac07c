/// The environment variables that decide whether the calls of a program without capture go through the mesh.
enum ProxyVariables {
  /// Go prefers the upper-case name, and curl reads only the other.
  private static let plain: [String] = ["http_proxy", "HTTP_PROXY"]
  static let secure: [String] = ["https_proxy", "HTTPS_PROXY"]
  /// gRPC libraries prefer these even for plaintext calls. They stay, since HTTPS to the outside may need them.
  private static let others: [String] = ["grpc_proxy"] + forHTTPS
  private static let forHTTPS: [String] = secure + ["all_proxy", "ALL_PROXY"]
  private static let exceptions: [String] = ["no_proxy", "NO_PROXY"]
  private static let loopback: Set<Substring> = ["localhost", "127.0.0.1", "127.0.0.0/8", "::1"]

  /// Programs differ in which spelling they prefer, so an inherited proxy for HTTPS keeps both from being set.
  static func leading(to proxy: String, besides inherited: [String: String]) -> [String: String] {
    let names = forHTTPS.allSatisfy { inherited[$0]?.isEmpty != false } ? plain + secure : plain
    return Dictionary(uniqueKeysWithValues: names.map { ($0, proxy) })
  }

  /// Removes the proxies for plain HTTP, which would bypass the mesh, and those that an outer `run` has set for its own workload.
  static func remove(from environment: inout [String: String]) {
    if environment["MESH_WORKLOAD"] != nil, let outer = environment["http_proxy"] {
      for name in secure where environment[name] == outer { environment[name] = nil }
    }
    for name in plain { environment[name] = nil }
  }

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
