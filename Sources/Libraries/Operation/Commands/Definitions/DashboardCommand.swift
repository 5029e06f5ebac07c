import AdminProtocol
import Cluster
import Glibc
import Primitives

extension Command {
  static let dashboard = Command(
    "dashboard", .inspect, scope: .cluster, summary: "open the web dashboard",
    discussion: """
      Prints a URL that can be used once, and opens it if there is a display. Changes that you make in the dashboard appear in
      the history under your name. Members of the viewerGroup get a read-only page.

      The node serves the dashboard to its own host only. From another machine, open a tunnel first, and then run this command
      in it:
        ssh -L 15022:127.0.0.1:15022 HOST
      """,
    examples: ["mesh-node dashboard", "mesh-node dashboard --no-browser"],
    options: [.flag("no-browser", "only print the URL")]
  ) { arguments in
    let access = try AdminClient(arguments).call(AdminAPI.openDashboard)
    try show(access, as: arguments.format) { access in
      var lines = [access.url, "good for \(access.validSeconds / 60) minutes, once"]
      if getenv("SSH_CONNECTION") != nil {
        lines.append(
          "from your own machine, first: ssh -L \(access.port):\(AddressForm.hostPort(access.address, access.port)) HOST")
        if access.address != "127.0.0.1" { lines.append("and open it with 127.0.0.1 instead of \(access.address)") }
      }
      return lines
    }
    if !arguments.flag("no-browser"), try arguments.format == .table, Terminal.isInteractive { Browser.open(access.url) }
    return .done
  }
}

/// Opens URLs in the local user's browser.
private enum Browser {
  /// The URL contains a secret, and process arguments are visible to all users, so the browser gets a private file that redirects
  /// to it.
  static func open(_ url: String) {
    let environment = currentEnvironment()
    guard getuid() != 0, environment["DISPLAY"] != nil || environment["WAYLAND_DISPLAY"] != nil,
      let folder = environment["XDG_RUNTIME_DIR"], !folder.isEmpty
    else { return }
    let path = "\(folder)/mesh-node-dashboard.html"
    unlink(path)
    let page = "<!doctype html><meta http-equiv=\"refresh\" content=\"0; url=\(url)\">\n"
    do { try SharedFile(path).write(Array(page.utf8), modeOfNew: 0o600) } catch {
      return Terminal.warn("open the URL yourself, since the page for the browser could not be written: \(error)")
    }
    _ = try? ChildProcess(["xdg-open", path], environment: environment)
  }
}
