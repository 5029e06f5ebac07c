import Testing

@testable import MeshCompiler
@testable import MeshObjects
@testable import SnapshotModel

/// What Gateways, ListenerSets and GatewayClasses hear of themselves.
@Suite struct GatewayConditionTests {
  private static func document(_ kind: String, _ name: String, _ spec: String) -> String {
    let namespace = kind == "GatewayClass" ? "" : ", namespace: shop"
    return
      "apiVersion: gateway.networking.k8s.io/v1\nkind: \(kind)\nmetadata: {name: \(name)\(namespace)}\nspec: {\(spec)}\n---\n"
  }
  private static func gateway(_ name: String, _ spec: String) -> String {
    document("Gateway", name, "gatewayClassName: istio, \(spec)")
  }
  private static let web = "{name: web, port: 80, protocol: HTTP, hostname: shop.test}"
  private static let open = "allowedListeners: {namespaces: {from: Same}}"

  /// `Type=status/reason` of each condition, of an object or of one of its listeners.
  private struct Told {
    let status: GatewayAPI.Status
    let objects: [StoredObject]

    init(_ text: String) {
      objects = Fixture.stored(text)
      status = GatewayAPI.Status(objects: objects, services: [], domain: "cluster.local", address: "127.0.0.1")
    }

    func tree(_ kind: ObjectKind, _ name: String) -> DocumentTree {
      let namespace = kind == .gatewayClass ? "" : "shop"
      return DocumentTree(status.status(of: ObjectKey(kind: kind, namespace: namespace, name: name)))
    }
    func conditions(_ kind: ObjectKind, _ name: String, listener: String? = nil) -> Set<String> {
      let object = tree(kind, name)
      let place = listener.map { name in object["listeners"].items.first { $0["name"].text == name } ?? DocumentTree(nil) }
      return Set(
        (place ?? object)["conditions"].items.map {
          "\($0["type"].text ?? "")=\($0["status"].text ?? "")/\($0["reason"].text ?? "")"
        })
    }
  }

  @Test func `listeners of a ListenerSet lose a port and host to those before them, and it counts only with one left`() {
    let some = "{name: free, port: 80, protocol: HTTP, hostname: cart.test}, {name: tcp, port: 80, protocol: TCP}"
    let told = Told(
      Self.gateway("front", "\(Self.open), listeners: [\(Self.web)]")
        + Self.document("ListenerSet", "some", "parentRef: {name: front}, listeners: [\(some), \(Self.web)]")
        + Self.document("ListenerSet", "none", "parentRef: {name: front}, listeners: [\(Self.web)]"))
    for (listener, reason) in [("web", "HostnameConflict"), ("tcp", "ProtocolConflict")] {
      let expected: Set = [
        "Accepted=False/\(reason)", "Conflicted=True/\(reason)", "Programmed=False/\(reason)", "ResolvedRefs=True/ResolvedRefs",
      ]
      #expect(told.conditions(.listenerSet, "some", listener: listener) == expected)
    }
    #expect(told.conditions(.listenerSet, "some", listener: "free").contains("Programmed=True/Programmed"))
    #expect(told.conditions(.listenerSet, "some") == ["Accepted=True/ListenersNotValid", "Programmed=True/Programmed"])
    #expect(told.conditions(.listenerSet, "none").contains("Accepted=False/ListenersNotValid"))
    #expect(told.tree(.kubernetesGateway, "front")["attachedListenerSets"].number == 1)
    #expect(told.conditions(.kubernetesGateway, "front") == ["Accepted=True/Accepted", "Programmed=True/Programmed"])
  }

  @Test func `of listeners of one Gateway that cannot share a port none is preferred`() throws {
    let text = Self.gateway(
      "front", "listeners: [\(Self.web), {name: tcp, port: 80, protocol: TCP}, {name: b, port: 81, protocol: HTTP}]")
    let told = Told(text)
    for name in ["web", "tcp"] {
      #expect(told.conditions(.kubernetesGateway, "front", listener: name).contains("Conflicted=True/ProtocolConflict"))
    }
    #expect(told.conditions(.kubernetesGateway, "front").contains("Accepted=True/ListenersNotValid"))
    let served = try Fixture.compile(text, [Fixture.workload(nil, namespace: "istio-system", isGateway: true)]).snapshot
      .gateways
    #expect(served.map(\.port) == [81])
  }

  @Test(arguments: [
    "addresses: [{type: Hostname, value: shop.test}]",
    "infrastructure: {parametersRef: {group: a.test, kind: Shape, name: wide}}",
    "infrastructure: {parametersRef: {group: '', kind: ConfigMap, name: not-there}}",
  ])
  func `a Gateway that is not accepted serves nothing, nor do its ListenerSets`(wish: String) throws {
    let text =
      Self.gateway("front", "\(wish), \(Self.open), listeners: [\(Self.web)]")
      + Self.document("ListenerSet", "more", "parentRef: {name: front}, listeners: [{name: a, port: 81, protocol: HTTP}]")
    let told = Told(text)
    let reason = wish.hasPrefix("addresses") ? "UnsupportedAddress" : "InvalidParameters"
    #expect(told.conditions(.kubernetesGateway, "front") == ["Accepted=False/\(reason)", "Programmed=False/Invalid"])
    #expect(
      told.conditions(.listenerSet, "more") == ["Accepted=False/ParentNotAccepted", "Programmed=False/ParentNotProgrammed"])
    let gateway = try Fixture.workload(nil, namespace: "istio-system", isGateway: true)
    #expect(try Fixture.compile(text, [gateway]).snapshot.gateways.isEmpty)
    // Whether an object exists is known only where it is stored.
    let isToldAtOnce = !wish.contains("not-there")
    #expect(Fixture.changeSet(text).findings.contains { $0.code == "IST0133" } == isToldAtOnce)
  }

  @Test func `parameters may be in a ConfigMap, and a class without its own refuses its Gateways`() {
    let reference = "parametersRef: {group: '', kind: ConfigMap, name: there, namespace: shop}"
    let controller = "controllerName: istio.io/gateway-controller"
    let map = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: there, namespace: shop}\ndata: {}\n---\n"
    let objects =
      Self.document("GatewayClass", "good", "\(controller), \(reference)")
      + Self.document("GatewayClass", "bad", "\(controller), parametersRef: {group: a.test, kind: Shape, name: wide}")
      + Self.gateway("a", "listeners: [\(Self.web)]").replacing("Name: istio", with: "Name: bad")
      + Self.gateway(
        "b", "infrastructure: {parametersRef: {group: '', kind: ConfigMap, name: there}}, listeners: [\(Self.web)]")
    let told = Told(objects + map)
    #expect(told.conditions(.gatewayClass, "good") == ["Accepted=True/Accepted"])
    #expect(told.conditions(.gatewayClass, "bad") == ["Accepted=False/InvalidParameters"])
    #expect(told.conditions(.kubernetesGateway, "a").contains("Accepted=False/InvalidParameters"))
    #expect(told.conditions(.kubernetesGateway, "b").contains("Accepted=True/Accepted"))
    #expect(Told(objects).conditions(.gatewayClass, "good") == ["Accepted=False/InvalidParameters"])
  }

  @Test(arguments: [
    ("{default: {validation: V}}", true), ("{default: {}, perPort: [{port: 443, tls: {validation: V}}]}", true),
    ("{default: {}}", false),
  ])
  func `serving clients without a valid certificate is said`(frontend: String, isSaid: Bool) {
    let validation = "{mode: AllowInsecureFallback, caCertificateRefs: [{group: '', kind: ConfigMap, name: ca}]}"
    let told = Told(
      Self.gateway("front", "tls: {frontend: \(frontend.replacing("V", with: validation))}, listeners: [\(Self.web)]"))
    let condition = "InsecureFrontendValidationMode=True/ConfigurationChanged"
    #expect(told.conditions(.kubernetesGateway, "front").contains(condition) == isSaid)
  }

  // MARK: Generation and time

  @Test func `conditions name the generation they are about, and keep their time while they stay`() throws {
    func look(
      _ spec: String, over old: [UInt8]?, after times: GatewayAPI.ConditionTimes, at seconds: Int64
    ) throws -> (bytes: [UInt8], times: GatewayAPI.ConditionTimes, conditions: [DocumentTree]) {
      let written = try #require(Fixture.changeSet(Self.gateway("front", spec)).objects.first)
      let bytes = ObjectStamp.write(written.canonical, over: old, at: seconds)
      let object = StoredObject(try MeshObject.decode(canonical: bytes), created: 1)
      let status = GatewayAPI.Status(
        objects: [object], services: [], domain: "cluster.local", address: "127.0.0.1", after: times, at: seconds + 50)
      let tree = DocumentTree(status.status(of: object.key))
      return (bytes, status.times, tree["conditions"].items + tree["listeners"].items.flatMap { $0["conditions"].items })
    }
    func time(_ type: String, _ conditions: [DocumentTree]) -> String? {
      conditions.first { $0["type"].text == type }?["lastTransitionTime"].text
    }
    let first = try look("listeners: [\(Self.web)]", over: nil, after: GatewayAPI.ConditionTimes(), at: 0)
    #expect(first.conditions.count == 6 && first.conditions.allSatisfy { $0["observedGeneration"].number == 1 })
    #expect(first.conditions.allSatisfy { $0["lastTransitionTime"].text == "1970-01-01T00:00:00Z" })
    let moved = try look("listeners: [{name: web, port: 81, protocol: HTTP}]", over: first.bytes, after: first.times, at: 60)
    #expect(moved.conditions.allSatisfy { $0["observedGeneration"].number == 2 })
    #expect(time("Programmed", moved.conditions) == "1970-01-01T00:00:00Z")
    let lost = try look(
      "addresses: [{value: 192.0.2.9}], listeners: [\(Self.web)]", over: moved.bytes, after: moved.times, at: 120)
    #expect(time("Programmed", lost.conditions) == "1970-01-01T00:02:00Z")
    #expect(time("Accepted", lost.conditions) == "1970-01-01T00:00:00Z")
  }
}
