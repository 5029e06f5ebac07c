import Primitives

/// The names of a hosts(5) file, which programs read before they ask a name server.
public enum HostsFile {
  public static let path: String = "/etc/hosts"

  /// - Parameter name: in lower case.
  public static func addresses(of name: String, in text: String) -> [[UInt8]] {
    text.split(whereSeparator: \.isNewline).compactMap { line in
      let words = line.prefix { $0 != "#" }.split(whereSeparator: \.isWhitespace)
      guard let address = words.first, words.dropFirst().contains(where: { $0.lowercased() == name }) else { return nil }
      return AddressForm.parse(String(address))
    }
  }
}
