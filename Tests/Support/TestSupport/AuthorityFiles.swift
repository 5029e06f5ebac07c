/// An authority as operators make one with OpenSSL: a root, an authority under it, and the one that signs under that.
public struct AuthorityFiles {
  public static let program = "/usr/bin/openssl"
  public let directory: String

  public init(in directory: String, name: String = "Shop") throws {
    self.directory = directory
    // Without this file OpenSSL would add extensions of its own.
    try write("[req]\ndistinguished_name = dn\n[dn]\n", to: path("openssl.cnf"))
    try make("root", "/O=\(name)/CN=Root")
    try make("middle", "/O=\(name)/CN=Middle", by: "root")
    try make("ca", "/O=\(name)/CN=Mesh", by: "middle")
    for (name, parts) in [
      ("ca-cert.pem", ["ca.crt"]), ("ca-key.pem", ["ca.key"]), ("root-cert.pem", ["root.crt"]),
      ("cert-chain.pem", ["ca.crt", "middle.crt", "root.crt"]),
    ] {
      try write(parts.map { text(of: path($0)) }.joined(), to: path(name))
    }
  }

  public func path(_ name: String) -> String { "\(directory)/\(name)" }

  /// `NAME.crt` and `NAME.key`.
  ///
  /// - Parameter padding: the bytes of a comment, which makes the certificate larger.
  public func make(
    _ name: String, _ subject: String, by authority: String? = nil, isAuthority: Bool = true, padding: Int = 0
  ) throws {
    let usage = isAuthority ? "keyUsage=critical,keyCertSign,cRLSign" : "keyUsage=critical,digitalSignature"
    var command = [
      Self.program, "req", "-x509", "-config", path("openssl.cnf"), "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
      "-nodes",
      "-days", "30", "-subj", subject, "-keyout", path("\(name).key"), "-out", path("\(name).crt"),
      "-addext", "basicConstraints=critical,CA:\(isAuthority ? "TRUE" : "FALSE")", "-addext", usage,
    ]
    if padding > 0 { command += ["-addext", "nsComment=\(String(repeating: "x", count: padding))"] }
    if let authority { command += ["-CA", path("\(authority).crt"), "-CAkey", path("\(authority).key")] }
    let log = path("\(name).log")
    guard try RunningProcess(command, log: log).ended() == 0 else { throw Unexpected("openssl req: \(text(of: log))") }
  }
}
