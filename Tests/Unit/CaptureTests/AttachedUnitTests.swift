import Glibc
import Primitives
import Testing

@testable import Capture

@Suite struct AttachedUnitTests {
  @Test(arguments: [
    ("reviews.service", "system.slice", "system-mesh_reviews.slice"), ("reviews", "-.slice", "mesh_reviews.slice"),
    ("reviews", "system-mesh_reviews.slice", "system-mesh_reviews.slice"),
    ("db@15-main", "system-db.slice", #"system-db-mesh_db\x4015\x2dmain.slice"#),
  ])
  func `a service stays below the slice that it had`(name: String, parent: String, slice: String) throws {
    let unit = try AttachedUnit(name)
    var options = AttachedUnit.Options()
    options.slice = parent
    #expect(unit.files(options)[unit.dropInPath]?.contains("\nSlice=\(slice)\n") == true)
  }

  @Test(arguments: ["", "../a", "a/b", "a\nExecStart=x", "%n", "-a", "@", "a@.socket", "mesh-node.service", "mesh-workload@a"])
  func `other names are refused`(name: String) {
    #expect(throws: CaptureError.self) { try AttachedUnit(name) }
  }

  @Test(arguments: [
    ("php8.2-fpm", "php8-2-fpm"), ("db@15-main", "db"), ("My_app_.service", "my-app"), ("invoice.socket", "invoice"),
  ])
  func `a name of the mesh is made of the unit's`(unit: String, name: String) throws {
    #expect(try AttachedUnit(unit).serviceName == name)
  }

  @Test func `an attachment asks that all its ports be guarded`() throws {
    let unit = try AttachedUnit("db")
    #expect(
      unit.files(AttachedUnit.Options())[unit.optionsFile.path]?.hasSuffix("\nMESH_GUARDED_PORTS=all\nMESH_OWNS_SOCKETS=true\n")
        == true)
  }

  @Test func `a template stands for its instances`() throws {
    let unit = try AttachedUnit("sync@.service")
    #expect(unit.serviceName == "sync" && unit.dropInPath == "/etc/systemd/system/sync@.service.d/mesh.conf")
    #expect(unit.covers("sync@a.service") && !unit.covers("sync.service") && !unit.covers("sync@a.timer"))
    #expect(unit.runs(in: "/system.slice/system-sync.slice/sync@a.service/worker"))
    #expect(!unit.runs(in: "/user.slice/user-0.slice/user@0.service/app.slice/sync@a.service"))
    #expect(try AttachedUnit("memory").runs(in: "/system.slice/_memory.service"))
  }

  @Test func `a socket holds the registration, and with fail-closed opens after it`() throws {
    var unit = try AttachedUnit("stock.socket")
    unit.service = "stock@.service"
    var options = AttachedUnit.Options()
    func dropIn(_ name: String) -> String { unit.files(options)["/etc/systemd/system/\(name).d/mesh.conf"] ?? "" }
    #expect(dropIn("stock.socket").contains("Wants=mesh-workload@stock.socket.service"))
    #expect(dropIn("stock@.service").contains("Slice=system-mesh_stock.slice"))
    #expect(!dropIn("stock@.service").contains("mesh-withdraw") && !dropIn("stock.socket").contains("After="))
    options.failsClosed = true
    #expect(dropIn("stock.socket").contains("After=sysinit.target mesh-workload@stock.socket.service"))
  }

  @Test(
    arguments: [
      ("hosts: files resolve [!UNAVAIL=return] dns\n", "hosts: files dns\n"),
      ("group: files\n hosts:resolve [ !UNAVAIL=return ] myhostname # a", "group: files\nhosts: files dns myhostname"),
      ("hosts: files dns # resolve", nil), ("#hosts: resolve", nil),
    ] as [(String, String?)])
  func `glibc asks DNS instead of resolved`(text: String, replacement: String?) {
    #expect(NameServiceSwitch.replacingResolved(in: text) == replacement)
  }

  @Test func `a user namespace that AppArmor denies gets the hint, too`() {
    #expect(UserNamespaces.remedy(for: EACCES, user: "a")?.contains("apparmor_restrict_unprivileged_userns") == true)
    #expect(UserNamespaces.remedy(for: EMFILE, user: "a") == nil)
  }

  @Test func `any hosts line ends up with DNS, and other lines stay`() {
    var random = SeededGenerator(seed: 1)
    let words = ["resolve", "files", "dns", "[", "]", "[NOTFOUND=return]", "#", "\t", "é"]
    for _ in 0..<1_000 {
      let rest = (0..<random.index(below: 6)).map { _ in words[random.index(below: words.count)] }.joined(separator: " ")
      let replaced = NameServiceSwitch.replacingResolved(in: "hosts: resolve \(rest)\npasswd: sss") ?? ""
      #expect(replaced.contains(" dns") && replaced.hasSuffix("\npasswd: sss"), "\(rest)")
    }
  }
}
