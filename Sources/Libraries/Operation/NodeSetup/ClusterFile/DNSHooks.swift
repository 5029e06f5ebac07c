/// The programs that ACME `webhook` solvers may run, by `solverName`. Configuration objects never contain commands.
public struct DNSHooks: Sendable, Hashable {
  public private(set) var programs: [String: String] = [:]

  init() {}

  init(of object: inout ClusterFileObject) throws(ClusterFileError) {
    programs = try object.optionalStringMap("dnsHooks") ?? [:]
    if let name = programs.filter({ !$0.value.hasPrefix("/") }).keys.min() {
      throw object.problem("dnsHooks", "the program of '\(name.prefix(80))' needs an absolute path")
    }
  }
}
