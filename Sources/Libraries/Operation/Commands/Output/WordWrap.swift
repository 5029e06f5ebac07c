/// Fills lines with words.
struct WordWrap {
  let width: Int
  var separator: String = " "

  /// Joins the words into lines. A word that is longer than a line stays whole.
  ///
  /// - Parameter ending: the text to append to every line but the last.
  func callAsFunction(_ words: [Substring], after start: String = "", indent: Int = 0, ending: String = "") -> [String] {
    guard let first = words.first else { return [] }
    var lines = [start + first]
    for word in words.dropFirst() {
      let fits = lines[lines.count - 1].count + separator.count + word.count + ending.count <= width
      lines[lines.count - 1] += fits ? separator + word : ending
      if !fits { lines.append(String(repeating: " ", count: indent) + word) }
    }
    return lines
  }

  /// Wraps text for a screen, where no line may overflow, by cutting words that are longer than a line.
  func cutting(_ text: String) -> [String] {
    let length: Int = max(1, width)
    return self(
      text.split(separator: " ").flatMap { word in
        stride(from: 0, to: word.count, by: length).map { word.dropFirst($0).prefix(length) }
      })
  }
}
