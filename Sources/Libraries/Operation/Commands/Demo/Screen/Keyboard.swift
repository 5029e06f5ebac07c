import Glibc

/// Reads single key presses without echo. A background job leaves the terminal alone, or the kernel would stop it.
struct Keyboard {
  private var original: termios?
  private var hasEnded: Bool = false

  private var isAvailable: Bool { !hasEnded && Terminal.isInteractive && tcgetpgrp(STDIN_FILENO) == getpgrp() }

  /// What becomes readable when a key is pressed.
  var descriptors: [Int32] { isAvailable ? [STDIN_FILENO] : [] }

  /// The keys that were pressed since the last call.
  mutating func read() -> [UInt8] {
    var settings = termios()
    guard isAvailable, tcgetattr(STDIN_FILENO, &settings) == 0 else { return [] }
    // Set the terminal modes on every call, since the shell resets them after Ctrl-Z.
    let lineModes = tcflag_t(ICANON | ECHO)
    if settings.c_lflag & lineModes != 0 {
      original = original ?? settings
      settings.c_lflag &= ~lineModes
      // `TCSAFLUSH` also discards anything typed while the program was being built.
      tcsetattr(STDIN_FILENO, TCSAFLUSH, &settings)
    }
    var input = pollfd(fd: STDIN_FILENO, events: Int16(POLLIN), revents: 0)
    guard poll(&input, 1, 0) > 0 else { return [] }
    var bytes = [UInt8](repeating: 0, count: 4_096)
    let count = Glibc.read(STDIN_FILENO, &bytes, bytes.count)
    hasEnded = count == 0
    // More than one byte at once is an escape sequence, or a command that was pasted into the wrong window.
    return count == 1 ? [bytes[0]] : []
  }

  func restore() {
    guard var original, isAvailable else { return }
    tcsetattr(STDIN_FILENO, TCSAFLUSH, &original)
  }
}
