extension [YAMLEntry] {
  /// A key that is written in both spellings stays, and so is reported as unknown.
  var inCamelCase: [YAMLEntry] {
    let written = Set(map(\.key))
    return map { entry in
      let words = entry.key.split(separator: "_")
      var camel = String(words.first ?? "")
      for word in words.dropFirst() { camel += word.prefix(1).uppercased() + String(word.dropFirst()) }
      return written.contains(camel) ? entry : YAMLEntry(key: camel, position: entry.position, value: entry.value)
    }
  }
}
