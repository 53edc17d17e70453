import { createHash, type Hash } from 'node:crypto'
import { jsonBytes } from '../../core/base/json-bytes.ts'
import {
  type BackupEnd,
  type BackupGroupEnd,
  backupHead,
  type BackupManifest,
  blockChecksum,
  blockHead,
  blockHeadBytes,
  blockKinds,
  type SectionHeads,
  type SectionKind,
} from '../../cluster/backup/backup-format.ts'

/** Encodes a backup as checksummed blocks. Call `begin`, then `beginGroup`, `data` and `endGroup`, and last `end`. */
export class BackupWriter {
  readonly #digest = createHash('sha256')
  #group: { readonly digest: Hash; bytes: number } | undefined
  #blocks = 0
  #groups = 0
  #bytes = 0
  #checksum = 0

  /** The number of bytes returned so far. */
  get bytes(): number {
    return this.#bytes
  }

  begin(manifest: BackupManifest, format?: number): Uint8Array[] {
    return [...this.#count([backupHead(format)]), ...this.#block(blockKinds.manifest, jsonBytes(manifest))]
  }

  beginGroup<Type extends keyof SectionHeads>(
    { code }: SectionKind<Type>,
    head: SectionHeads[Type],
  ): Uint8Array[] {
    this.#group = { digest: createHash('sha256'), bytes: 0 }
    this.#groups++
    return this.#block(code, jsonBytes(head))
  }

  data(data: Uint8Array, kind: 'data' | 'frames' = 'data'): Uint8Array[] {
    const group = this.#openGroup()
    group.digest.update(data)
    group.bytes += data.byteLength
    return this.#block(blockKinds[kind], data)
  }

  endGroup(): Uint8Array[] {
    const { digest, bytes } = this.#openGroup()
    this.#group = undefined
    const end: BackupGroupEnd = { bytes, sha256: digest.digest('hex') }
    return this.#block(blockKinds.groupEnd, jsonBytes(end))
  }

  /** Writes the last block. The padding is spaces after its JSON, which every release can read. */
  end(padding?: (bytes: number) => number, lacks?: BackupEnd['lacks']): Uint8Array[] {
    const end: BackupEnd = {
      lacks,
      groups: this.#groups,
      bytes: this.#bytes,
      sha256: this.#digest.copy().digest('hex'),
    }
    const json = jsonBytes(end)
    const spaces = padding?.(this.#bytes + blockHeadBytes + json.byteLength) ?? 0
    return this.#block(blockKinds.end, Buffer.concat([json, Buffer.alloc(spaces, ' ')]))
  }

  #openGroup(): { readonly digest: Hash; bytes: number } {
    if (this.#group === undefined)
      throw new Error('internal error: backup data was written before the header of its replication group')
    return this.#group
  }

  #block(kind: number, data: Uint8Array): Uint8Array[] {
    this.#checksum = blockChecksum(this.#blocks++, kind, data, this.#checksum)
    return this.#count([blockHead(kind, data, this.#checksum), data])
  }

  #count(parts: Uint8Array[]): Uint8Array[] {
    for (const part of parts) {
      this.#digest.update(part)
      this.#bytes += part.byteLength
    }
    return parts
  }
}
