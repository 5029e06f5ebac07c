import COpenSSL

package enum TLSLibrary {
  /// OpenSSL frees its state when `main` returns, while other threads may still use it. Call this before any other use of OpenSSL.
  package static func skipCleanupAtExit() { OPENSSL_init_crypto(UInt64(OPENSSL_INIT_NO_ATEXIT), nil) }
}
