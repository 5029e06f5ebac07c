import Glibc
import Testing

@testable import Nodes

@Suite struct ProgramPagesTests {
  private func header(_ type: Int32, _ flags: Int32, _ range: Range<UInt64>) -> Elf64_Phdr {
    var header = Elf64_Phdr()
    header.p_type = UInt32(type)
    header.p_flags = UInt32(flags)
    header.p_vaddr = range.lowerBound
    header.p_filesz = UInt64(range.count)
    return header
  }

  @Test func `only whole pages of segments that were never writable are unmapped`() {
    let headers = [
      header(PT_PHDR, PF_R, 0x40..<0x2E0), header(PT_LOAD, PF_R, 0..<0x2980), header(PT_LOAD, PF_R | PF_X, 0x3980..<0x24000),
      header(PT_LOAD, PF_R | PF_W, 0x25000..<0x48000), header(PT_GNU_RELRO, PF_R, 0x25000..<0x48000),
    ]
    #expect(ProgramPages.neverWritable(headers, at: 0x100040, pageBytes: 0x1000) == [0x100000..<0x102000, 0x104000..<0x124000])
    #expect(ProgramPages.neverWritable(headers, at: 0x100040, pageBytes: 0x10000) == [0x110000..<0x120000])
    #expect(ProgramPages.neverWritable(Array(headers.dropFirst()), at: 0x100040, pageBytes: 0x1000).isEmpty)
  }
}
