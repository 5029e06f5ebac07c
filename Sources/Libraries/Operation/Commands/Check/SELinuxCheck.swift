/// The package has no policy module: with the label of an ordinary program, the targeted policy runs the node unconfined.
enum SELinuxCheck {
  private static let program: String = "/usr/bin/mesh-node"

  /// nil unless SELinux enforces.
  static var result: CheckResult? {
    guard HostFile.number("/sys/fs/selinux/enforce") == 1 else { return nil }
    let context = (try? ChildProcess.output(of: ["stat", "--printf=%C", program]))?.split(separator: ":") ?? []
    if context.count > 2, context[2] != "bin_t" {
      return .warning(
        .rights, "SELinux enforces, and \(program) has the type \(context[2]) instead of bin_t",
        why: "systemd may not start it",
        fix: "restorecon -R \(program) /usr/lib/mesh-node /etc/mesh /var/lib/mesh")
    }
    return .skipped(
      .rights, "SELinux enforces; whether it lets confined applications call services was not looked at",
      fix: "for nginx and httpd: setsebool -P httpd_can_network_connect 1; to see other denials: ausearch -m avc -ts recent")
  }
}
