extension [YAMLEntry] {
  /// The entries with snake_case keys converted. A key present in both spellings is kept, and so is reported as unknown.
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
