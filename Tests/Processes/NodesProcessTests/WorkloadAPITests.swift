import Glibc
import TestSupport
import Testing

extension ProcessTests {
  /// Applications that ask for their own certificate, as SPIFFE's libraries do.
  @Suite struct WorkloadAPI {
    /// Prints a line for each answer: the identity, the end of the certificate in hexadecimal, or the status.
    private static let client = """
      import base64, grpc, json, os, ssl, sys, tempfile
      def fields(data):
        at = 0
        def number():
          nonlocal at
          value = shift = 0
          while True:
            byte = data[at]; at += 1
            value |= (byte & 127) << shift; shift += 7
            if byte < 128: return value
        while at < len(data):
          tag = number(); size = number(); yield tag >> 3, data[at:at + size]; at += size
      def certificates(der):
        while der:
          size = 4 + int.from_bytes(der[2:4], "big"); yield der[:size]; der = der[size:]
      def pem(path, label, parts):
        with open(path, "w") as file:
          for part in parts: file.write(f"-----BEGIN {label}-----\\n{base64.encodebytes(part).decode()}-----END {label}-----\\n")
      channel = grpc.insecure_channel(sys.argv[1] if len(sys.argv) > 1 else os.environ["SPIFFE_ENDPOINT_SOCKET"])
      def call(method, metadata=(("workload.spiffe.io", "true"),)):
        return channel.unary_stream("/SpiffeWorkloadAPI/" + method, lambda b: b, lambda b: b)(b"", metadata=metadata)
      def status(call):
        try: next(call); return "answered"
        except grpc.RpcError as error: return error.code().name
      print("plain", status(call("FetchX509SVID", ())), flush=True)
      print("other", status(call("FetchNothing")), flush=True)
      def text(number, value):
        size = len(value); data = bytes([number << 3 | 2])
        while size > 127: data += bytes([size & 127 | 128]); size >>= 7
        return data + bytes([size]) + value
      def ask(method, request):
        unary = channel.unary_unary("/SpiffeWorkloadAPI/" + method, lambda b: b, lambda b: b)
        return dict(fields(unary(request, metadata=(("workload.spiffe.io", "true"),))))
      def refusal(method, request):
        try: ask(method, request); return "answered"
        except grpc.RpcError as error: return error.code().name
      try:
        keys = dict(fields(dict(fields(next(call("FetchJWTBundles"))))[1]))
        print("keys", keys[1].decode(), len(json.loads(keys[2])["keys"]), flush=True)
        svid = dict(fields(ask("FetchJWTSVID", text(1, b"shop"))[1]))
        told = ask("ValidateJWTSVID", text(1, b"shop") + text(2, svid[2]))
        print("valid", told[1] == svid[1], b"iat" in told[2], flush=True)
        print("wrong", refusal("ValidateJWTSVID", text(1, b"other") + text(2, svid[2])), refusal("FetchJWTSVID", b""),
          refusal("FetchJWTSVID", text(1, b"shop") + text(2, b"spiffe://cluster.local/ns/default/sa/other")), flush=True)
        print("token", svid[2].decode(), flush=True)
        bundle = dict(fields(dict(fields(next(call("FetchX509Bundles"))))[2]))
        for answer in call("FetchX509SVID"):
          svid = dict(fields(dict(fields(answer))[1]))
          folder = tempfile.mkdtemp(dir=os.path.dirname(os.path.abspath(__file__)))
          pem(folder + "/cert", "CERTIFICATE", certificates(svid[2]))
          pem(folder + "/key", "PRIVATE KEY", [svid[3]])
          pem(folder + "/roots", "CERTIFICATE", certificates(svid[4]))
          context = ssl.create_default_context(cafile=folder + "/roots")
          context.load_cert_chain(folder + "/cert", folder + "/key")
          print("svid", svid[1].decode(), svid[2][-8:].hex(), bundle[1].decode(), bundle[2] == svid[4], flush=True)
      except grpc.RpcError as error: print("ended", error.code().name, flush=True)
      """

    @Test(.enabled(if: PythonPeer.withGRPC != nil, "no Python with grpcio"))
    func anApplicationGetsItsOwnCertificateAndEachRenewedOne()
      throws
    {
      let python = try #require(PythonPeer.withGRPC)
      let cluster = try TestCluster(nodes: 1, settings: #""certificates": { "workloadSeconds": 12 },"#)
      try cluster.initialize()
      try cluster.startAll()
      let script = "\(cluster.directory)/client.py"
      try write(Self.client, to: script)
      try cluster.launch("caller", on: "n1", port: 9080, command: ["/bin/sh", "-c", "\(python) \(script); exec sleep 1000"])
      func answers() -> [Substring] { cluster.log("caller-v1@n1").split(separator: "\n").filter { $0.hasPrefix("svid ") } }
      try eventually("a certificate and its successor") { Set(answers()).count > 1 }
      let log = cluster.log("caller-v1@n1")
      #expect(log.contains("plain INVALID_ARGUMENT") && log.contains("other UNIMPLEMENTED"), "\(log)")
      for answer in answers() {
        #expect(answer.hasPrefix("svid spiffe://cluster.local/ns/default/sa/bookinfo-caller ") && answer.hasSuffix("True"))
      }

      #expect(log.contains("keys spiffe://cluster.local 1\nvalid True True\n"), "\(log)")
      #expect(log.contains("wrong INVALID_ARGUMENT INVALID_ARGUMENT PERMISSION_DENIED\n"), "\(log)")
      try checkToken(try #require(log.split(separator: "\n").first { $0.hasPrefix("token ") }).dropFirst(6), cluster)

      // A process that no `run` has started.
      let stranger = try RunningProcess(
        [python, script, "unix://\(cluster.dataDirectory("n1")).sock"], log: "\(cluster.directory)/stranger")
      try stranger.ended()
      #expect(stranger.output.contains("ended PERMISSION_DENIED"), "\(stranger.output)")
    }

    /// Through a gateway no certificate comes along.
    private func checkToken(_ token: Substring, _ cluster: TestCluster) throws {
      try cluster.run("details", on: "n1", port: 9301)
      let file = "\(cluster.directory)/token.yaml"
      try write(
        """
        apiVersion: security.istio.io/v1
        kind: RequestAuthentication
        metadata: { name: mesh }
        spec: { jwtRules: [{ issuer: "spiffe://cluster.local", audiences: [shop], forwardOriginalToken: true }] }
        ---
        apiVersion: security.istio.io/v1
        kind: AuthorizationPolicy
        metadata: { name: caller }
        spec:
          selector: { matchLabels: { app: details } }
          rules: [{ from: [{ source: { requestPrincipals: ["spiffe://cluster.local/spiffe://cluster.local/ns/default/sa/bookinfo-caller"] } }] }]
        """, to: file)
      let applied = try cluster.command(["apply", "-f", file, "--wait"], node: "n1")
      #expect(applied.status == 0 && applied.errors.isEmpty, "\(applied)")
      func status(_ fields: [String]) throws -> Int {
        let client = try RawClient(cluster.address("n1"), TestCluster.gatewayPort)
        return Int(try client.request("GET", "/details/0", headers: fields + ["connection: close"]).status)
      }
      try eventually("a caller without a token to be refused") { try status([]) == 403 }
      #expect(try status(["authorization: Bearer \(token)"]) == 200)
      #expect(try status(["authorization: Bearer \(token.dropLast(8))AAAAAAAA"]) == 401)
    }
  }
}
