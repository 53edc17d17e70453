import { BTree } from '../../core/base/btree.ts'
import { asBuffer } from '../../core/base/bytes.ts'
import { BinaryReader, BinaryWriter, readFlag, writeFlag } from '../../core/contracts/binary.ts'
import type { Disk, DiskFile, EngineRecord, EngineView, StorageEngine } from '../../core/contracts/world.ts'

/** Each write in the journal begins with its length and its checksum, of 4 bytes each. */
const headerBytes = 8

/**
 * The simulator's embedded storage engine: a tree in memory, and a journal on the simulated disk. A crash loses the
 * writes since the last `settle`. Damage to the journal silently loses all that follows, which the store must notice.
 */
export class SimulatedEngine implements StorageEngine {
  readonly #file: DiskFile
  readonly #records = new BTree<string, Uint8Array>()
  #end = 0

  static async open(disk: Disk, directory: string): Promise<SimulatedEngine> {
    const file = await disk.open(`${directory}/journal.engine`, { create: true })
    const engine = new SimulatedEngine(file)
    engine.#replay(asBuffer(await file.read(0, await file.size())))
    await file.truncate(engine.#end)
    await file.sync()
    await disk.syncDirectory(directory)
    return engine
  }

  private constructor(file: DiskFile) {
    this.#file = file
  }

  /** True about half of the time, so that simulations cover both cases. */
  get isSlow(): boolean {
    return this.#end % 2 === 0
  }

  view(): EngineView {
    const records = this.#records.clone()
    return {
      get: (key) => records.get(key),
      // The disk read is there only to take time, or to fail.
      getMany: (keys) => this.#file.read(0, 1).then(() => keys.map((key) => records.get(key))),
    }
  }

  async write(records: readonly EngineRecord[]): Promise<void> {
    const writer = new BinaryWriter()
    for (const [key, value] of records) {
      writer.byteString(key)
      writeFlag(writer, value !== undefined)
      if (value !== undefined) writer.bytes(value)
    }
    const content = writer.copy()
    const header = Buffer.alloc(headerBytes)
    header.writeUInt32LE(content.byteLength)
    header.writeUInt32LE(checksum(content, this.#end), 4)
    await this.#file.write(this.#end, [header, content])
    this.#apply(content)
  }

  settle(): Promise<void> {
    return this.#file.sync()
  }

  close(): Promise<void> {
    return this.#file.close()
  }

  #replay(journal: Buffer): void {
    while (this.#end + headerBytes <= journal.length) {
      const start = this.#end + headerBytes
      const content = journal.subarray(start, start + journal.readUInt32LE(this.#end))
      if (checksum(content, this.#end) !== journal.readUInt32LE(this.#end + 4)) return
      this.#apply(content)
    }
  }

  #apply(content: Uint8Array): void {
    const reader = new BinaryReader(content, 'a write of the engine')
    while (!reader.isAtEnd) {
      const key = reader.byteString()
      if (readFlag(reader)) this.#records.set(key, reader.value())
      else this.#records.delete(key)
    }
    this.#end += headerBytes + content.byteLength
  }
}

/** FNV-1a, seeded with the offset of the write. The simulator also runs in browsers, which lack `node:zlib`. */
function checksum(bytes: Uint8Array, offset: number): number {
  let hash = 0x811c9dc5 ^ offset
  for (const byte of bytes) hash = Math.imul(hash ^ byte, 0x01000193)
  return hash >>> 0
}
