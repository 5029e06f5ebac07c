import FoundationEssentials
import TestSupport

/// A file that `make scene-records` has written.
struct SceneRecord {
  private static let folder = Repository.path("Tests/Support/Scenes")
  private static let ending = ".json.gz"

  let json: String

  static func names(in kind: String) -> [String] {
    let files = (try? FileManager.default.contentsOfDirectory(atPath: "\(folder)/\(kind)")) ?? []
    return files.map { String($0.dropLast(ending.count)) }.sorted()
  }

  init(_ name: String, in kind: String) throws {
    let directory = try makeTemporaryDirectory()
    defer { try? FileManager.default.removeItem(atPath: directory) }
    let unpacked = directory + "/record.json"
    _ = try RunningProcess(
      ["/usr/bin/env", "gzip", "-dc"], log: unpacked, input: "\(Self.folder)/\(kind)/\(name)\(Self.ending)"
    ).ended()
    json = text(of: unpacked)
  }

  func decoded<Value: Decodable>(renaming names: [String: String] = [:]) throws -> Value {
    try JSONDecoder().decode(Value.self, from: Data(json.replacingWords(names).utf8))
  }
}

extension String {
  /// Replaces whole words, but not the names of JSON's fields.
  func replacingWords(_ words: [String: String]) -> String {
    guard !words.isEmpty else { return self }
    let bytes = Array(utf8)
    func isOfWord(_ byte: UInt8) -> Bool {
      (48...57).contains(byte) || (97...122).contains(byte | 32) || byte == UInt8(ascii: "_")
    }
    var result: [UInt8] = []
    var start = 0
    while start < bytes.count {
      var end = start
      while end < bytes.count, isOfWord(bytes[end]) { end += 1 }
      let isField = start > 0 && bytes[start - 1] == UInt8(ascii: "\"") && bytes[end...].starts(with: "\":".utf8)
      let other = end == start || isField ? nil : words[String(decoding: bytes[start..<end], as: UTF8.self)]
      end = Swift.max(end, start + 1)
      result += other.map { Array($0.utf8) } ?? Array(bytes[start..<end])
      start = end
    }
    return String(decoding: result, as: UTF8.self)
  }
}
