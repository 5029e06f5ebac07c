import HTTPCodec
import Networking
import Primitives
import SnapshotModel

/// `x-forwarded-client-cert` at gateways (Istio, `gatewayTopology.forwardClientCertDetails`; Envoy, `forward_client_cert_details`).
struct GatewayCertificateField {
  let exchange: Exchange

  private var certificateMode: ForwardedClientCertificate {
    let mode = exchange.manager.defaults.gatewayClientCertificate ?? .undefined
    return mode == .undefined ? .sanitizeSet : mode
  }

  /// The header value that the client sent, if it may be forwarded.
  var sent: [UInt8]? {
    switch certificateMode {
    case .alwaysForwardOnly: break
    case .forwardOnly, .appendForward: if exchange.caller.certificate == nil { return nil }
    case .sanitize, .sanitizeSet, .undefined: return nil
    }
    return exchange.head.headers.value(.forwardedClientCert).map { exchange.head.headers.copy($0) }
  }

  /// Writes the header according to the mode: omitted, as the client sent it, from its verified certificate, or both.
  func forward(sent: [UInt8]?) {
    let mode = certificateMode
    guard sent != nil || exchange.caller.certificate != nil, mode != .sanitize else { return }
    var field = sent ?? []
    if mode == .appendForward || mode == .sanitizeSet,
      let element = exchange.caller.provenElement(exchange.manager.defaults.headers.certificateDetails)
    {
      if !field.isEmpty { field.append(ASCII.comma) }
      field += element
    }
    if !field.isEmpty { exchange.head.headers.set(Names.forwardedClientCert, field) }
  }
}

extension DownstreamConnectionInfo {
  /// The header element for the client's verified certificate: `Hash`, `Cert`, `Chain`, `Subject`, `URI` and `DNS`, in Istio's format.
  fileprivate func provenElement(_ details: ProxyDefaults.CertificateDetails) -> [UInt8]? {
    guard let certificate else { return nil }
    if let cached = cache.certificateElement, cached.details == details { return cached.text }
    var text = Array("Hash=\(hexString(certificate.fingerprint))".utf8)
    if details.certificate ?? true { Self.append(";Cert", [certificate], to: &text) }
    if details.chain { Self.append(";Chain", [certificate] + certificateIssuers, to: &text) }
    if details.subject { Self.appendSubject(certificate.subject, to: &text) }
    let uris = details.uri ? certificate.uris : []
    let dnsNames = details.dns ? certificate.dnsNames : []
    for (key, names) in [(";URI=", uris), (";DNS=", dnsNames)] {
      for name in names where name.allSatisfy(Self.isSafeWithoutQuotes) {
        text += Array(key.utf8) + name
      }
    }
    cache.certificateElement = (details, text)
    return text
  }

  /// Whether the byte is visible ASCII, and cannot be taken for a delimiter of the header.
  private static func isSafeWithoutQuotes(_ byte: UInt8) -> Bool {
    byte > ASCII.space && byte < ASCII.delete && byte != ASCII.quote && byte != ASCII.comma && byte != ASCII.semicolon
  }

  /// Appends certificates as URL-encoded PEM, unless they would exceed the header size limit.
  private static func append(_ key: String, _ certificates: [Certificate], to text: inout [UInt8]) {
    let all = certificates.flatMap(\.pem)
    guard all.count <= ProxyLimits.toldCertificatesBytesMax else { return }
    text += Array("\(key)=\"".utf8)
    for byte in all { appendEscaped(byte, to: &text) }
    text.append(ASCII.quote)
  }

  /// Appends the subject, sanitising quotes, which would end the value, and control bytes, which headers forbid.
  private static func appendSubject(_ subject: String, to text: inout [UInt8]) {
    text += Array(";Subject=\"".utf8)
    for byte in subject.utf8 where byte >= ASCII.space && byte < ASCII.delete {
      if byte == ASCII.quote || byte == ASCII.backslash { text.append(ASCII.backslash) }
      text.append(byte)
    }
    text.append(ASCII.quote)
  }

  private static func appendEscaped(_ byte: UInt8, to text: inout [UInt8]) {
    switch byte {
    case ASCII.zero...ASCII.nine, ASCII.upperA...ASCII.upperZ, ASCII.lowerA...ASCII.lowerZ, ASCII.hyphen: text.append(byte)
    default: PercentEscape.append(byte, to: &text)
    }
  }
}
