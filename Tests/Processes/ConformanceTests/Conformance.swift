import Glibc
import TestSupport

/// Where Istio's files and the programs under test are, and what of them this machine can run.
enum Conformance {
  /// The folder of Istio's Bookinfo sample, where it is present.
  static let bookinfo: String? = Repository.conformanceData("istio/bookinfo", having: "networking")

  /// Why nothing here can run; nil when it can.
  static let obstacle: String? = {
    guard bookinfo != nil else { return "no conformance data: set MESH_CONFORMANCE to its folder" }
    for program in [Programs.meshNode, Programs.bookinfo] where access(program, X_OK) != 0 {
      return "\(program) is not built: swift build"
    }
    return nil
  }()

  /// Ports 80 and 443, and a private /etc/hosts, take root and mount namespaces.
  static let isPrivileged: Bool = {
    guard geteuid() == 0, let code = try? RunningProcess(["unshare", "--mount", "true"]).ended() else { return false }
    return code == 0
  }()
}
