import Glibc

/// User namespaces, which non-root users need for private networks.
public enum UserNamespaces {
  /// Advice if the error means that user namespaces are restricted; otherwise nil. AppArmor, as on Ubuntu 24.04, allows creating
  /// one but denies its use with EACCES.
  public static func remedy(for code: Int32, user: String) -> String? {
    guard [EPERM, EACCES, ENOSPC].contains(code) else { return nil }
    return "this host lets \(user) use no user namespaces: start it as root with --user, or allow them "
      + "(sysctl user.max_user_namespaces, kernel.unprivileged_userns_clone, kernel.apparmor_restrict_unprivileged_userns)"
  }
}
