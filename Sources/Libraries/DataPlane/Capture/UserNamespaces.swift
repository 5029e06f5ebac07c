import Glibc

/// Private networks of users other than root need one.
public enum UserNamespaces {
  /// nil for an error that has another cause. AppArmor, as on Ubuntu 24.04, lets the namespace be made and denies its use: EACCES.
  public static func remedy(for code: Int32, user: String) -> String? {
    guard [EPERM, EACCES, ENOSPC].contains(code) else { return nil }
    return "this host lets \(user) use no user namespaces: start it as root with --user, or allow them "
      + "(sysctl user.max_user_namespaces, kernel.unprivileged_userns_clone, kernel.apparmor_restrict_unprivileged_userns)"
  }
}
