/// Finds the name that was probably meant.
public enum Spelling {
  /// Returns the closest candidate within an edit distance of a third of the name (at least 1), ignoring case and width.
  public static func nearest(to name: String, among candidates: [String]) -> String? {
    let written = folded(name)
    guard written.count <= 64 else { return nil }
    var best: (distance: Int, candidate: String)?
    for candidate in candidates.sorted() {
      let distance = distance(written, folded(candidate))
      if distance < (best?.distance ?? .max) { best = (distance, candidate) }
    }
    guard let best, best.distance <= max(1, written.count / 3) else { return nil }
    return best.candidate
  }

  /// Whether `written` is `name` in another letter case, or with one letter too few, too many, wrong or swapped.
  public static func isSlip(_ written: String, of name: String) -> Bool {
    // Compare lengths first, which cheaply rules out most names.
    guard written != name, name.utf8.count > 3, abs(written.utf8.count - name.utf8.count) <= 1 else { return false }
    return distance(folded(written), folded(name)) <= 1
  }

  private static func folded(_ name: String) -> [UInt8] {
    let lower = name.lowercased()
    guard lower.unicodeScalars.contains(where: { 0xFF01...0xFF5E ~= $0.value }) else { return Array(lower.utf8) }
    return lower.unicodeScalars.flatMap { scalar in
      0xFF01...0xFF5E ~= scalar.value ? [UInt8(truncatingIfNeeded: scalar.value - 0xFEE0)] : Array(String(scalar).utf8)
    }
  }

  /// Levenshtein's distance with swapped neighbours as one edit (optimal string alignment).
  private static func distance(_ a: [UInt8], _ b: [UInt8]) -> Int {
    guard b.count <= 128 else { return .max }
    var beforeLast = [Int](repeating: 0, count: b.count + 1)
    var last = Array(0...b.count)
    for i in a.indices {
      var row = [i + 1]
      for j in b.indices {
        var best = min(last[j] + (a[i] == b[j] ? 0 : 1), row[j] + 1, last[j + 1] + 1)
        if i > 0, j > 0, a[i] == b[j - 1], a[i - 1] == b[j] { best = min(best, beforeLast[j - 1] + 1) }
        row.append(best)
      }
      beforeLast = last
      last = row
    }
    return last[b.count]
  }
}
