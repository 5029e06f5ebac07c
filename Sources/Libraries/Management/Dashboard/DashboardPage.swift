import CDashboard

/// The dashboard's static files, embedded in the binary. The page loads nothing from other servers.
public enum DashboardPage {
  public struct File: Sendable {
    public let name: String
    public let type: String
    public let bytes: [UInt8]

    fileprivate init(_ name: String, _ bytes: [UInt8]) {
      self.name = name
      self.bytes = bytes
      type =
        switch name.split(separator: ".").last {
        case "html": "text/html; charset=utf-8"
        case "css": "text/css; charset=utf-8"
        case "svg": "image/svg+xml"
        default: "text/javascript; charset=utf-8"
        }
    }
  }

  public static let files: [File] = (0..<dashboard_file_count()).map(dashboard_file_at).map { file in
    File(String(cString: file.name), Array(UnsafeBufferPointer(start: file.bytes, count: file.count)))
  }
}
