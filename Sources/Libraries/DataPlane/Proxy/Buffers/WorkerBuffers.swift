/// The memory and the pipes that one worker lends to its connections while they move bytes. An idle connection holds none.
struct WorkerBuffers: ~Copyable {
  private var requests = ReadBufferPool(bytes: ProxyLimits.readBufferBytes, kept: ProxyLimits.pooledReadBuffers)
  /// The large read buffers for responses, which are forwarded as soon as they are read.
  private var responses = ReadBufferPool(bytes: ProxyLimits.bulkBufferBytes, kept: ProxyLimits.pooledBulkBuffers)
  private var frames = ReadBufferPool(bytes: ProxyLimits.framesPerRead, kept: 1)
  private var pipes = SplicePipePool()
  /// Where opaque bytes pass through, between one read and the writes that follow it.
  let relayScratch = UnsafeMutableRawBufferPointer.allocate(byteCount: ProxyLimits.relayReadBytes, alignment: 16)

  deinit { relayScratch.deallocate() }

  @inline(__always) mutating func takeForRequests() -> ReadBuffer { requests.take() }
  @inline(__always) mutating func give(forRequests buffer: consuming ReadBuffer) { requests.give(consume buffer) }

  @inline(__always) mutating func takeForResponses() -> ReadBuffer { responses.take() }
  @inline(__always) mutating func give(forResponses buffer: consuming ReadBuffer) { responses.give(consume buffer) }

  @inline(__always) mutating func takeForFrames() -> ReadBuffer { frames.take() }
  @inline(__always) mutating func give(forFrames buffer: consuming ReadBuffer) { frames.give(consume buffer) }

  @inline(__always) mutating func takePipe(within files: FileBudget) -> SplicePipe? { pipes.take(within: files) }
  @inline(__always) mutating func give(_ pipe: SplicePipe) { pipes.give(pipe) }
}
