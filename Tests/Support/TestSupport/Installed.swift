import Glibc

/// Tools that some tests need, and that only `make ci` installs.
public enum Installed {
  public static let openssl: Bool = access(AuthorityFiles.program, X_OK) == 0
  public static let luaJIT: Bool = dlopen("libluajit-5.1.so.2", RTLD_LAZY | RTLD_LOCAL) != nil
}
