import Admin
import Glibc
import Primitives

extension Command {
  static let dashboard = Command(
    "dashboard", .inspect, summary: "open the mesh in a browser: map, services, nodes, configuration",
    discussion: """
      Prints an address that opens the page once, and opens it where there is a display. Whoever may use the node's admin
      socket may use the page, and what is changed there is in the history under their name. Members of the
      viewerGroup get the page without its changes.
      The node serves the page to its own host only. From your own machine:
        ssh -L 15022:127.0.0.1:15022 HOST      and open the address that `mesh-node dashboard` prints on HOST
      """,
    options: [.flag("no-browser", "only print the address")]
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

/// The browser of whoever sits at this machine.
private enum Browser {
  /// The address has a secret, and everybody on the host sees the arguments of programs: the browser is given a file of the user's own
  /// that leads there.
  static func open(_ url: String) {
    let environment = currentEnvironment()
    guard getuid() != 0, environment["DISPLAY"] != nil || environment["WAYLAND_DISPLAY"] != nil,
      let folder = environment["XDG_RUNTIME_DIR"], !folder.isEmpty
    else { return }
    let path = "\(folder)/mesh-node-dashboard.html"
    unlink(path)
    let file = Glibc.open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
    guard file >= 0 else { return }
    Terminal.write("<!doctype html><meta http-equiv=\"refresh\" content=\"0; url=\(url)\">\n", to: file)
    close(file)
    _ = try? ChildProcess(["xdg-open", path], environment: environment)
  }
}
