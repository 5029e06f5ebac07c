import Glibc
import TestSupport
import Testing

@testable import Networking

@Suite struct SystemAuthoritiesTests {
  @Test func `the host's CAs are shared until their directory changes`() throws {
    let directory = try makeTemporaryDirectory()
    let former = getenv("SSL_CERT_DIR").map { String(cString: $0) }
    defer {
      if let former { setenv("SSL_CERT_DIR", former, 1) } else { unsetenv("SSL_CERT_DIR") }
      rmdir(directory)
    }
    try write("", to: "\(directory)/ca.0")
    // An old time, since the clock of files is too coarse to tell two quick changes apart.
    try #require(utimes(directory, [timeval(), timeval()]) == 0)
    setenv("SSL_CERT_DIR", "/nowhere:\(directory)", 1)
    let first = try #require(SystemAuthorities.current)
    #expect(SystemAuthorities.current === first)
    unlink("\(directory)/ca.0")
    #expect(SystemAuthorities.current !== first)
  }
}
