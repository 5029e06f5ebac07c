import HTTPCodec
import Primitives
import SnapshotModel

/// NTLM and Kerberos log in a connection instead of a request, so the next client of that connection would be served as the same
/// user. A client that has sent such credentials therefore gets upstream connections of its own, which end with its connection.
///
/// That includes the connection to another node, which tells that node that it has one client. Credentials that arrive on a
/// connection of many clients get a connection for one request.
struct ConnectionLogin {
  let exchange: Exchange

  private static let schemes: [[UInt8]] = ["ntlm", "negotiate", "kerberos"].map { Array($0.utf8) }

  static func isAsked(in headers: HeaderBlock) -> Bool {
    guard headers.contains(.authorization) else { return false }
    let bytes = headers.bytes
    for field in headers.fields where field.known == .authorization && !field.isRemoved {
      for scheme in schemes where Bytes.hasPrefix(lowercase: bytes.span.extracting(field.value), scheme) { return true }
    }
    return false
  }

  /// Narrows the key of the request's connection, if this request or an earlier one of its client has logged in.
  @inline(never) func narrow(_ key: inout UpstreamKey, http2: Bool) {
    let caller = exchange.caller
    if lend(&exchange.head.headers, to: { Self.isAsked(in: $0) }) {
      let hasOneClient: Bool = caller.peer == nil || caller.isInner || caller.isOfOneClient
      if caller.login == 0, hasOneClient { caller.login = exchange.worker.upstreams.newLogin() ?? 0 }
      guard caller.login != 0 else { return key.keepForOneLogin(http2: http2) }
      caller.loginEndpoint = exchange.lease.endpoint?.key
    }
    if caller.login != 0 { key.keep(forLogin: caller.login, http2: http2) }
  }
}
