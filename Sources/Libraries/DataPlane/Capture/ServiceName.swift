import Primitives

/// Derives valid service names from the names of systemd units and containers.
public enum ServiceName {
  /// Leaves room for `-VERSION` in the workload's name.
  private static let bytesMax = DNSLabel.bytesMax - 10

  /// `php8.2-fpm` becomes `php8-2-fpm`, and `Shop_web_1` becomes `shop-web-1`.
  public static func made(of text: some StringProtocol) -> String {
    let dash = UInt8(ascii: "-")
    let bytes = text.utf8.map(ASCII.lowercased).map { ASCII.isLowerAlphanumeric($0) ? $0 : dash }
    var kept = bytes.drop { $0 == dash }
    // Text that is already a valid name is not shortened.
    if !kept.elementsEqual(text.utf8) || kept.count > DNSLabel.bytesMax { kept = kept.prefix(bytesMax) }
    while kept.last == dash { kept.removeLast() }
    return String(decoding: kept, as: UTF8.self)
  }

  /// Derives a name with a hash of the whole text as its suffix, to avoid a collision with another name.
  public static func distinct(of text: String) -> String {
    let hash = String(FNV1a.hash(text.utf8) % 0xF0_0000 + 0x10_0000, radix: 16)
    return "\(made(of: made(of: text).prefix(bytesMax - hash.count - 1)))-\(hash)"
  }

  public static func isCut(_ text: String) -> Bool { text.utf8.count > bytesMax && made(of: text) != text }

  /// Whether another text maps to the same name. The text that is already spelled like the name keeps it.
  public static func hasRival(_ text: String, among others: [String]) -> Bool {
    let name = made(of: text)
    return name != text && others.contains { $0 != text && made(of: $0) == name }
  }
}
