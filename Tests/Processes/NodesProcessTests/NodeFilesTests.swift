import Glibc
import TestSupport
import Testing

extension ProcessTests {
  /// Objects that name the sockets and files of nodes.
  @Suite struct NodeFiles {
    private static func object(_ kind: String, _ name: String, _ spec: String) -> String {
      "{apiVersion: networking.istio.io/v1, kind: \(kind), metadata: {name: \(name)}, spec: {\(spec)}}\n---\n"
    }

    @Test func `no client of a gateway reaches the admin socket of any node of the host`() throws {
      let cluster = try TestCluster(nodes: 2)
      try cluster.initialize()
      try cluster.startAll()
      for node in ["n1", "n2"] {
        let link = "\(cluster.directory)/\(node).link"
        symlink("\(cluster.dataDirectory(node))/admin.sock", link)
        let text =
          Self.object(
            "ServiceEntry", "admin",
            "hosts: [admin.test], resolution: STATIC, ports: [{number: 80, name: http, protocol: HTTP}], "
              + "endpoints: [{address: 'unix://\(link)'}]")
          + Self.object(
            "VirtualService", "entrance",
            "hosts: ['*'], gateways: [entrance], http: [{route: [{destination: {host: admin.test}}]}]")
        let applied = try cluster.command(["apply", "--wait", "-f", "-"], node: "n1", input: text)
        #expect(applied.status == 0, "\(applied)")
        try eventually("the gateway to answer") { (try? cluster.get("/v1/members", through: "n1")) != nil }
        let answer = try cluster.get("/v1/members", through: "n1")
        #expect(answer.status == 503, "\(answer)")
      }
    }

    @Test func `a Gateway shows no key of a node, and a FIFO stops no later change`() throws {
      let cluster = try TestCluster(nodes: 1)
      try cluster.initialize()
      try cluster.startAll()
      let (pki, fifo) = ("\(cluster.dataDirectory("n1"))/pki", "\(cluster.directory)/fifo")
      mkfifo(fifo, 0o600)
      let tls = "{mode: SIMPLE, serverCertificate: \(pki)/node-cert.pem, privateKey: \(pki)/node-key.pem}"
      let texts = [
        Self.object(
          "DestinationRule", "details", "host: details, trafficPolicy: {tls: {mode: SIMPLE, caCertificates: \(fifo)}}"),
        Self.object(
          "Gateway", "secure",
          "selector: {istio: ingressgateway}, servers: [{port: {number: 8443, name: https, protocol: HTTPS}, hosts: ['*'], "
            + "tls: \(tls)}]"),
      ]
      for text in texts {
        let applied = try cluster.command(["apply", "--wait", "-f", "-"], node: "n1", input: text)
        #expect(applied.status == 0, "\(applied)")
      }
      try eventually("status to name the file") {
        try cluster.command(["status"], node: "n1").output.contains("lies in the data directory of a node")
      }
    }
  }
}
