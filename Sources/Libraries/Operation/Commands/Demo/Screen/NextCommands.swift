import Cluster
import Glibc
import Networking
import NodeSetup

/// The commands that the demo proposes for a second terminal, as they have to be typed there.
struct NextCommands {
  /// The shell commands that make `mesh-node` refer to this program and this cluster.
  private(set) var setup: [String] = []
  private let name: String
  private let example: String?

  /// - Parameter program: the path of this program, without links.
  init(_ plan: DemoPlan, program: String) {
    let variables = currentEnvironment()
    let candidates: [String] = (variables["PATH"] ?? "").split(separator: ":").map { "\($0)/mesh-node" }
    let found = candidates.first { access($0, X_OK) == 0 }
    let typed = ProgramArguments.all[0].contains("/") ? ProgramArguments.all[0] : program
    let isInPath = found.flatMap { FileIdentity(path: $0) }.map { $0 == FileIdentity(path: program) } == true
    let isFound = [ClusterFile.standardPath, ClusterFileChoice.choose(for: .cluster).path].contains(plan.file.path)
    let config = isFound ? [] : ["--config", Self.quoted(plan.file.path)]
    let sudo = geteuid() == 0 && variables["SUDO_USER"] != nil ? ["sudo"] : []
    if isInPath, config.isEmpty {
      name = (sudo + ["mesh-node"]).joined(separator: " ")
    } else {
      name = "mesh-node"
      setup = ["alias mesh-node=\(Self.quoted((sudo + [Self.quoted(typed)] + config).joined(separator: " ")))"]
    }
    let path = plan.example("reviews-90-10.yaml")
    example = fileExists(path) ? Self.quoted(path) : nil
  }

  /// The few commands that stay on the screen. A command wider than the window continues on the next line.
  func brief(columns: Int) -> [String] {
    let apply = example.map {
      "\(name) apply -f \($0)".count <= columns ? ["\(name) apply -f \($0)"] : ["\(name) apply -f \\", $0]
    }
    return setup + ["\(name) members     # or roles, services, top, dashboard"] + (apply ?? [])
  }

  var all: [String] {
    setup + ["\(name) members     # or roles, services, status, top, dashboard"]
      + (example.map { ["\(name) apply --wait -f \($0)"] } ?? [])
      + ["\(name) explain --from productpage GET http://reviews:9080/reviews/0"]
  }

  /// Quotes the text as a single shell word.
  static func quoted(_ text: String) -> String {
    text.allSatisfy { $0.isLetter || $0.isNumber || "/._-".contains($0) } ? text : "'\(text.replacing("'", with: #"'\''"#))'"
  }
}
