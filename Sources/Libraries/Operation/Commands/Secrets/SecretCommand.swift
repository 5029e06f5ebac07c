import AdminProtocol
import MeshObjects
import Primitives

extension Command {
  private static let secretOptions: [String] = ["namespace", "replace", "dry-run", "wait", "timeout"]

  static let secret = Command(
    "secret", .security, scope: .cluster, operands: "SUBCOMMAND",
    summary: "create a Secret from files or literal values",
    discussion:
      "List Secrets with mesh-node get secrets, and remove one with mesh-node delete secret NAME. Values are never printed.",
    subcommands: [
      Subcommand(
        name: "create tls", scope: .cluster, operands: "NAME --cert FILE --key FILE",
        summary: "create a Secret from a certificate and its key",
        discussion: """
          Both files are in PEM format, and the key must belong to the first certificate. An Istio Gateway looks for the Secret in
          the namespace of the gateway workload, which is usually istio-system.
          """,
        examples: ["mesh-node secret create tls shop-tls --cert shop.crt --key shop.key -n istio-system"],
        options: ["cert", "key"] + secretOptions),
      Subcommand(
        name: "create generic", scope: .cluster, operands: "NAME", summary: "create a Secret from files and literal values",
        discussion: """
          Files are stored byte for byte, including a final newline. Prefer them to --from-literal, whose value stays in the
          history of your shell.
          """,
        examples: [
          "mesh-node secret create generic users --from-file .htpasswd=users.txt",
          "mesh-node secret create generic oidc --from-literal client-secret=s3cret",
        ], options: ["from-file", "from-literal", "type"] + secretOptions),
    ],
    options: [
      .value("cert", "FILE", "the certificate, followed by its intermediate certificates"),
      .value("key", "FILE", "the private key, without a passphrase"),
      .value(
        "from-file", "[KEY=]PATH", "a file, or every file of a folder; KEY defaults to the file's name; repeatable",
        values: .files),
      .value("from-literal", "KEY=VALUE", "a literal value; repeatable"),
      .value("type", "TYPE", "the type of a generic Secret (default: \(OptionDefault.secretType))"),
      namespaceOption,
      .flag("replace", "replace the Secret if it exists, for example to renew a certificate"),
      .flag("dry-run", "validate the Secret without storing it"),
      waitOption, timeoutOption,
    ]
  ) { arguments in try await createSecret(arguments) }

  private static func createSecret(_ arguments: Arguments) async throws -> ExitStatus {
    guard arguments.subcommand != nil, arguments.operands.count == 3 else {
      throw UsageError("expected secret create tls NAME or secret create generic NAME; to list Secrets: mesh-node get secrets")
    }
    let name = arguments.operands[2]
    let namespace = arguments.namespace
    let timeout = try arguments.duration("timeout") ?? OptionDefault.changeTimeout
    let values = arguments.operands[1] == "tls" ? try SecretValues(tls: arguments) : try SecretValues(generic: arguments)
    let client = try AdminClient(arguments)
    let query = "kind=secret&namespace=\(queryEscaped(namespace))&name=\(queryEscaped(name))&form=row"
    let source = ConfigSource(name: "secret \(name)", bytes: values.document(name: name, namespace: namespace))
    let isDryRun = arguments.flag("dry-run")
    let waits = arguments.flag("wait")
    // Without `--replace`, the Secret must not exist. The revision makes sure that nobody creates it after that check.
    func apply(on revision: UInt64?) throws -> ApplyReport {
      if revision != nil, try client.objects(query).contains(where: { $0.name == name }) {
        throw CommandFailure("the Secret \(namespace)/\(name) already exists; add --replace to replace all its values")
      }
      return try client.apply([source], in: namespace, at: revision, isDryRun: isDryRun, waits: waits, within: timeout)
    }
    let report = arguments.flag("replace") ? try apply(on: nil) : try await client.atOneRevision { try apply(on: $0) }
    return try conclude(report, as: arguments.format, dryRun: isDryRun, waited: waits)
  }
}
