import FoundationEssentials

/// The files of this repository, for tests that read them.
public enum Repository {
  public static let root: URL = {
    var folder = URL(filePath: #filePath).resolvingSymlinksInPath()
    while folder.path != "/", !FileManager.default.fileExists(atPath: folder.appending(path: "Package.swift").path) {
      folder.deleteLastPathComponent()
    }
    return folder
  }()

  public static func path(_ relative: String) -> String { root.appending(path: relative).path }

  /// A folder of Istio's and the Gateway API's test data; nil where it is absent, or lacks the file `having`.
  public static func conformanceData(_ folder: String, having file: String = ".") -> String? {
    let named = ProcessInfo.processInfo.environment["MESH_CONFORMANCE"] ?? ""
    let data = named.isEmpty ? ".build/conformance" : named
    let place = (data.hasPrefix("/") ? data : path(data)) + "/" + folder
    return FileManager.default.fileExists(atPath: "\(place)/\(file)") ? place : nil
  }
}
