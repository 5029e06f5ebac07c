import FoundationEssentials

/// Programs in Python that stand for those of others: authorizers, rate-limit services, token issuers.
public enum PythonPeer {
  /// The Python that can speak gRPC; nil where there is none.
  public static let withGRPC = interpreter(with: "grpc")

  /// The Python that has these modules, which are installed where that is possible; nil where there is none.
  public static func interpreter(with modules: String...) -> String? {
    let log = "\(FileManager.default.temporaryDirectory.path)/python-\(UInt32.random(in: .min ... .max))"
    defer { try? FileManager.default.removeItem(atPath: log) }
    let process = try? RunningProcess(
      ["bash", Repository.path("scripts/install/find-python")] + modules, log: log, errors: "/dev/null")
    guard let process, (try? process.ended(within: .seconds(300))) == 0 else { return nil }
    return process.output.split(separator: "\n").last.map(String.init)
  }

  public static func script(_ name: String) -> String { Repository.path("Tests/Processes/apps/\(name).py") }
}
