import Networking

/// Parses keepalived.conf(5).
public enum KeepalivedFile {
  /// The addresses that keepalived moves between hosts, also those that another host has now.
  public static func virtualAddresses(in text: String) -> Set<IPAddress> {
    var addresses = Set<IPAddress>()
    var isInBlock = false
    for line in text.split(whereSeparator: \.isNewline) {
      var words = line.prefix { $0 != "#" && $0 != "!" }.split { $0.isWhitespace || $0 == "{" || $0 == "}" }[...]
      if words.first?.hasPrefix("virtual_ipaddress") == true {
        isInBlock = true
        words = words.dropFirst()
      }
      if isInBlock, let address = words.first.flatMap({ IPAddress(String($0.prefix { $0 != "/" })) }) {
        addresses.insert(address)
      }
      if line.contains("}") { isInBlock = false }
    }
    return addresses
  }
}
