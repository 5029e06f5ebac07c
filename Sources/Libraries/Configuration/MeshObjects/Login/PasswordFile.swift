import Primitives

/// The users of a file that `htpasswd` has written.
package struct PasswordFile {
  package private(set) var hashes: [String: String] = [:]
  /// The numbers of the lines that lack a user name or a supported password hash.
  package private(set) var unusableLines: [Int] = []

  package init(_ bytes: [UInt8]) {
    let text: [UInt8] = (try? SavedText.utf8(bytes)) ?? bytes
    for (index, written) in text.split(separator: ASCII.newline, omittingEmptySubsequences: false).enumerated() {
      let line: ArraySlice<UInt8> = written.withoutBlanksAround
      if line.isEmpty || line.first == ASCII.hash { continue }
      // nginx allows a comment in a third field.
      let parts: [String] = line.split(separator: ASCII.colon, omittingEmptySubsequences: false).map {
        String(decoding: $0, as: UTF8.self)
      }
      guard parts.count >= 2, !parts[0].isEmpty, line.allSatisfy({ $0 >= ASCII.space && $0 != ASCII.delete }),
        Self.isHash(parts[1])
      else {
        unusableLines.append(index + 1)
        continue
      }
      if hashes[parts[0]] == nil { hashes[parts[0]] = parts[1] }
    }
  }

  private static func isHash(_ text: String) -> Bool {
    if text.hasPrefix("{SHA}") { return Base64.decode(String(text.dropFirst(5)))?.count == 20 }
    let parts: [Substring] = text.split(separator: "$")
    guard text.hasPrefix("$"), parts.count >= 3, text.utf8.count <= 160 else { return false }
    switch parts[0] {
    case "apr1": return parts.count == 3 && parts[1].utf8.count <= 8
    case "2a", "2b", "2y": return Int(parts[1]).map { (4...LoginPolicyLimits.bcryptCostMax).contains($0) } ?? false
    case "5", "6":
      return !parts[1].hasPrefix("rounds=")
        || Int(parts[1].dropFirst(7)).map { (1...LoginPolicyLimits.roundsMax).contains($0) } == true
    default: return false
    }
  }
}

extension ArraySlice<UInt8> {
  /// The value without surrounding whitespace, since `echo` and editors append a newline.
  var withoutBlanksAround: ArraySlice<UInt8> { trimming { $0 <= ASCII.space } }
}
