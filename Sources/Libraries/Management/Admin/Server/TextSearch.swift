import Glibc

/// Returns false only if the text has none of the words. The C library searches, since this target is hardly optimised.
func mayContain(anyOf words: [String], in bytes: [UInt8]) -> Bool {
  let text = bytes + [0]
  // A NUL byte, as in UTF-16, would end `strstr` early, so assume a match.
  return strlen(text) < bytes.count || words.contains { strstr(text, $0) != nil }
}
