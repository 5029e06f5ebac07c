/// The programs that ACME `webhook` solvers may run, by `solverName`. Configuration objects never contain commands.
struct DNSHooks: Sendable, Hashable {
  private(set) var programs: [String: String] = [:]

  init() {}

  init(of object: inout ClusterFileObject) throws(ClusterFileError) {
    programs = try object.optionalStringMap("dnsHooks") ?? [:]
    if let name = programs.filter({ !$0.value.hasPrefix("/") }).keys.min() {
      throw object.problem("dnsHooks", "the program of '\(name.prefix(80))' needs an absolute path")
    }
  }
}
