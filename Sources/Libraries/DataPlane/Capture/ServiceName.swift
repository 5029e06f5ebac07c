import Primitives

/// Makes names of the mesh from those of units and containers.
public enum ServiceName {
  /// Leaves room for `-VERSION` in the workload's name.
  private static let bytesMax = DNSLabel.bytesMax - 10

  /// `php8.2-fpm` becomes `php8-2-fpm`, and `Shop_web_1` becomes `shop-web-1`.
  public static func made(of text: some StringProtocol) -> String {
    let dash = UInt8(ascii: "-")
    let bytes = text.utf8.map(ASCII.lowercased).map { ASCII.isLowerAlphanumeric($0) ? $0 : dash }
    var kept = bytes.drop { $0 == dash }
    // A name that is one already stays, however long.
    if !kept.elementsEqual(text.utf8) || kept.count > DNSLabel.bytesMax { kept = kept.prefix(bytesMax) }
    while kept.last == dash { kept.removeLast() }
    return String(decoding: kept, as: UTF8.self)
  }
}
