import Testing

/// A class that every feature may extend becomes the place of all features. A feature gets a type of its own instead.
@Suite struct ExtensionTests {
  /// Classes of which this is not true yet. The list only shrinks.
  static let exceptions: Set<String> = [
    "APIObject", "EnvoyResources", "Pattern", "TCPStream", "TLSContext", "TLSSession", "Tour", "ValueTape",
  ]

  @Test func `a class is extended only in its own folder, in files named Type+Subject`() {
    var excepted: Set<String> = []
    for files in Dictionary(grouping: SourceTree.files.filter { $0.path.hasPrefix("Sources/") }, by: \.target).values {
      var homes: [Substring: SourceFile] = [:]
      for file in files { for name in Self.classes(in: file) { homes[name] = file } }
      for file in files {
        for (number, name) in Self.extensions(in: file) {
          guard let home = homes[name], home.path != file.path else { continue }
          let folder = home.path.split(separator: "/").dropLast().joined(separator: "/")
          if file.path.hasPrefix("\(folder)/\(name)+") { continue }
          excepted.insert(String(name))
          #expect(
            Self.exceptions.contains(String(name)),
            "\(file.path):\(number): give the feature a type of its own, or move this to \(folder)/\(name)+Subject.swift")
        }
      }
    }
    #expect(Self.exceptions.subtracting(excepted).isEmpty, "remove the exceptions that are no longer needed")
  }

  private static func name(_ word: Substring) -> Substring { word.prefix { $0.isLetter || $0.isNumber || $0 == "." } }

  private static func classes(in file: SourceFile) -> [Substring] {
    file.code.compactMap { _, text in
      guard text.first?.isLetter == true else { return nil }
      let words = text.split(separator: " ").drop { ["public", "package", "final"].contains($0) }
      return words.first == "class" ? words.dropFirst().first.map(name) : nil
    }
  }

  /// Left out: extensions whose members are all private to their file, as they add nothing to the class for others.
  private static func extensions(in file: SourceFile) -> [(number: Int, name: Substring)] {
    file.code.enumerated().compactMap { index, line in
      guard line.text.hasPrefix("extension ") else { return nil }
      let members = file.code[(index + 1)...].prefix { $0.text != "}" }.map { $0.text.dropFirst(2) }
        .filter { $0.first.map { $0.isLetter || $0 == "@" } ?? false }
      let isLocal = !line.text.contains(":") && members.allSatisfy { $0.contains("private ") }
      return isLocal ? nil : (line.number, name(line.text.dropFirst("extension ".count)))
    }
  }
}
