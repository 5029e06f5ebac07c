/// Limits on user-written files.
public enum FileLimits {
  /// Bytes of a cluster file; a thousand nodes take about 100 kB.
  static let clusterFileBytesMax = 1 << 20
  static let clusterFileNodesMax = 1000
  /// Bytes of one file of configuration.
  public static let configurationBytesMax = 8 << 20
  /// Files of one change.
  public static let configurationFilesMax = 2000
  /// The maximum folder depth, which stops symbolic link loops.
  static let foldersDepthMax = 16
  /// The polling interval for the certificate files that objects name. Each poll is one `stat` per file.
  public static let tlsFileInterval: Duration = .seconds(1)
}
