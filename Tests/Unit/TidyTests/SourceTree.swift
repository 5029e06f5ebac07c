import FoundationEssentials
import Glibc
import TestSupport
import Testing

/// One Swift file of this package.
struct SourceFile: Sendable, CustomTestStringConvertible {
  /// Path from the package root, such as `Sources/Libraries/DataPlane/Proxy/Worker/Worker.swift`.
  let path: String
  let lines: [Substring]
  /// Lines without comments and texts, so that only code is judged; the numbers start at 1.
  let code: [(number: Int, text: Substring)]
  /// The whole file, as C has texts.
  private let characters: [UInt8]

  init(path: String, bytes: [UInt8]) {
    self.path = path
    characters = bytes + [0]
    lines = pieces(of: bytes, between: "\n")
    code = CodeScanner.lines(of: bytes).enumerated().map { ($0 + 1, $1) }
  }

  /// Whether a text stands in it anywhere: thousands of lines need no further look.
  func has(_ text: String) -> Bool {
    strstr(characters, text) != nil
  }

  /// Whether it has this name, or its path begins so.
  func matches(_ place: String) -> Bool { path.hasPrefix(place) || path.hasSuffix("/\(place)") }

  /// Such as `Worker.swift`.
  var name: String { String(path.split(separator: "/").last ?? "") }
  /// The target it belongs to: `Proxy`, `TrafficTests`.
  var target: String { String(path.split(separator: "/")[targetDepth]) }
  /// The folder that holds the folder of its target, such as `Sources/Libraries/DataPlane`.
  var group: String { path.split(separator: "/")[..<targetDepth].joined(separator: "/") }
  private var targetDepth: Int { path.hasPrefix("Sources/Libraries/") ? 3 : path.hasPrefix("Tests/") ? 2 : 1 }
  var testDescription: String { path }

  /// The modules that this file imports.
  var imports: [(number: Int, module: String)] {
    code.compactMap { number, text in
      guard strstr(String(text), "import ") != nil else { return nil }
      let words = text.split(separator: " ")
      guard let keyword = words.firstIndex(of: "import"), words[..<keyword].allSatisfy(Self.importModifiers.contains),
        words.count > keyword + 1
      else { return nil }
      return (number, String(words[keyword + 1].prefix { $0 != "." }))
    }
  }

  private static let importModifiers: Set<Substring> = [
    "@testable", "@preconcurrency", "public", "package", "internal", "private",
  ]
}

/// The package around this test.
enum SourceTree {
  /// The Swift files of the product, sorted by path.
  static let sources: [SourceFile] = read("Sources")
  /// All Swift files, sorted by path.
  static let files: [SourceFile] = sources + read("Tests")

  private static func read(_ folder: String) -> [SourceFile] {
    let folderPath = Repository.root.appending(path: folder).resolvingSymlinksInPath().path
    let names = (try? FileManager.default.subpathsOfDirectory(atPath: folderPath)) ?? []
    return names.filter { $0.hasSuffix(".swift") }.sorted().map { name in
      let bytes = FileManager.default.contents(atPath: "\(folderPath)/\(name)") ?? Data()
      return SourceFile(path: "\(folder)/\(name)", bytes: Array(bytes))
    }
  }
}
