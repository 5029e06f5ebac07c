import CLinux
import Glibc

/// The client's address and the local address of a UDP flow.
public struct DatagramPath: Hashable, Sendable {
  public let client: SocketAddress
  /// The address that the client sent to. Replies must come from it, or the client drops them.
  public let local: SocketAddress
}

// A server's socket, which may be bound to every address of its host.
extension DatagramSocket {
  public enum Arrival: Sendable {
    case datagram(count: Int, DatagramPath)
    /// A broadcast, a datagram from port 0, or an error about an earlier one.
    case ignored
    case none
  }

  /// Opens one of the sockets that share an address.
  public static func serving(at address: SocketAddress) throws(SystemError) -> DatagramSocket {
    let socket = try DatagramSocket(boundTo: address, reusePort: true)
    _ = try SystemError.check(cl_set_packet_info(socket.descriptor, address.family), "bind \(address)")
    // The kernel takes at most `net.core.rmem_max`.
    var bytes = SocketLimits.datagramQueueBytes
    setsockopt(socket.descriptor, SOL_SOCKET, SO_RCVBUF, &bytes, socklen_t(MemoryLayout<Int32>.size))
    return socket
  }

  /// Throws if another program has bound the address, even if that program allows sharing it.
  public static func checkAvailable(_ address: SocketAddress) throws(SystemError) {
    guard StoredSocket.datagram.inheritedCount(at: address) == 0 else { return }
    let socket = Socket(adopting: try SystemError.check(cl_socket_datagram(address.family), "bind \(address)"))
    if address.family == AF_INET6 { _ = cl_set_ipv6_only(socket.descriptor) }
    try Socket.bind(socket.descriptor, to: address)
  }

  public borrowing func nextArrival(into buffer: UnsafeMutableRawBufferPointer) -> Arrival {
    var sender = sockaddr_storage()
    var local = sockaddr_storage()
    let count = cl_receive_at(descriptor, buffer.baseAddress, buffer.count, &sender, &local)
    if count < 0 { return count == -Int(ECONNREFUSED) ? .ignored : .none }
    let length = socklen_t(MemoryLayout<sockaddr_storage>.size)
    guard let client = SocketAddress(sender, length: length), client.port != 0,
      let localIP = SocketAddress(local, length: length)?.ip
    else { return .ignored }
    return .datagram(count: count, DatagramPath(client: client, local: .ip(localIP, port: address.port ?? 0)))
  }

  /// Sends a datagram to the client, from the address that the client called. Returns false if it could not be sent.
  public static func reply(_ bytes: UnsafeRawBufferPointer, on path: DatagramPath, by descriptor: Int32) -> Bool {
    let sent = path.client.withSockaddr { client, length in
      path.local.withSockaddr { local, _ in cl_send_from(descriptor, bytes.baseAddress, bytes.count, client, length, local) }
    }
    return sent == bytes.count
  }
}

// Operations on a socket from `Socket.datagrams(to:)`. Unlike on a stream, zero bytes are a valid message.
extension Socket {
  public borrowing func receiveDatagram(into buffer: UnsafeMutableRawBufferPointer) -> IOResult {
    let count = recv(descriptor, buffer.baseAddress, buffer.count, 0)
    return count >= 0 ? .bytes(count) : Self.failure(errno)
  }

  public borrowing func sendDatagram(_ bytes: UnsafeRawBufferPointer) -> IOResult {
    let count = send(descriptor, bytes.baseAddress, bytes.count, Int32(MSG_NOSIGNAL))
    return count >= 0 ? .bytes(count) : Self.failure(errno)
  }
}
