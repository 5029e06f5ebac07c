import CLinux
import Glibc

/// glibc may hand lookups to systemd-resolved or nscd over a Unix socket, where no packet rule sees them. A captured application
/// gets a view of the host in which glibc sends DNS queries itself.
public enum NameServiceSwitch {
  static let path = "/etc/nsswitch.conf"
  static let nscdDirectory = "/run/nscd"

  public static var hasNSCD: Bool { access(nscdDirectory, F_OK) == 0 }

  /// The host's configuration for a captured application; nil where it needs no change.
  public static var replacement: String? { SystemFile.text(path).flatMap(replacingResolved) }

  /// Replaces `resolve` and its action with `dns` on the `hosts` line. Returns nil if that line has no `resolve`.
  static func replacingResolved(in text: String) -> String? {
    let key = "hosts:"
    var lines = text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline)
    guard let index = lines.firstIndex(where: { $0.drop(while: \.isWhitespace).hasPrefix(key) }) else { return nil }
    let sources = lines[index].drop(while: \.isWhitespace).dropFirst(key.count).prefix { $0 != "#" }
    var words = sources.split(whereSeparator: \.isWhitespace)
    guard let place = words.firstIndex(of: "resolve") else { return nil }
    words.remove(at: place)
    if words[place...].first?.hasPrefix("[") == true, let end = words[place...].firstIndex(where: { $0.hasSuffix("]") }) {
      words.removeSubrange(place...end)
    }
    // Add `files` as well, because systemd-resolved also served the entries of /etc/hosts.
    words.insert(contentsOf: ["files", "dns"].filter { !words.contains($0) }, at: place)
    lines[index] = "\(key) \(words.joined(separator: " "))"
    return lines.joined(separator: "\n")
  }

  /// Makes programs started by this thread bypass the resolver daemons. Needs CAP_SYS_ADMIN, unless nothing has to change.
  public static func bypassDaemons() throws(CaptureError) {
    if hasNSCD, access("\(nscdDirectory)/socket", F_OK) == 0 { try cover("\(nscdDirectory)/socket", with: "/dev/null") }
    guard let replacement else { return }
    var template = Array("/tmp/mesh-nsswitch-XXXXXX".utf8CString)
    let descriptor = mkstemp(&template)
    guard descriptor >= 0 else { throw CaptureError("create a file in /tmp", code: errno) }
    let copy = String(decoding: template.dropLast().map { UInt8(truncatingIfNeeded: $0) }, as: UTF8.self)
    defer { unlink(copy) }
    fchmod(descriptor, 0o644)
    close(descriptor)
    try SystemFile.write(replacement, to: copy)
    try cover(path, with: copy)
  }

  private static func cover(_ target: String, with source: String) throws(CaptureError) {
    let code = cl_bind_privately(source, target)
    guard code == 0 else { throw CaptureError("replace \(target) for the application", code: -code) }
  }
}
