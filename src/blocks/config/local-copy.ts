import { createHash } from 'node:crypto'
import { bytesFromText, textFromBytes } from '../../core/base/bytes.ts'
import { jsonBytes } from '../../core/base/json-bytes.ts'
import { AlthingError, ifError } from '../../core/contracts/errors.ts'
import { randomId } from '../../core/block/names.ts'
import type { World } from '../../core/contracts/world.ts'
import { folderOf, replaceFile } from '../../core/contracts/replace-file.ts'
import { type ConfigRecord, decodeRecord } from './config-record.ts'

/** The last configuration that a reader applied, as the store had it. Secrets stay encrypted. */
export interface LocalCopy {
  readonly service: string
  readonly records: { readonly global: ConfigRecord | undefined; readonly service: ConfigRecord | undefined }
  /** When the store last confirmed these records, by this machine's clock. */
  readonly confirmedAtMs: number
}

const headerPrefix = 'althing config copy 1 '

// Caches a configuration in a file, for starting while the store is down. The file has the line `althing config copy
// 1 SHA256` and then JSON. It is replaced atomically, and the checksum detects other damage.
export class LocalCopyFile {
  readonly #world: Pick<World, 'disk' | 'random'>
  readonly #path: string
  #writing: Promise<void> = Promise.resolve()
  #next: LocalCopy | undefined

  constructor(world: Pick<World, 'disk' | 'random'>, path: string) {
    this.#world = { random: world.random, disk: world.disk.reaching?.(path) ?? world.disk }
    this.#path = path
  }

  /** Resolves to `undefined` if there is no file. Rejects with `corrupt` if it is damaged or another service's. */
  async read(service: string): Promise<LocalCopy | undefined> {
    const bytes = await this.#world.disk.read(this.#path).catch(ifError('not-found'))
    if (bytes === undefined) return undefined
    const copy = this.#decode(bytes)
    if (copy.service !== service) throw this.#damaged(`it belongs to the service ${copy.service}`)
    return copy
  }

  /** Schedules a write and returns at once. If several copies are waiting, only the newest is written. */
  write(copy: LocalCopy, onFailure: (error: unknown) => void): void {
    const isWaiting = this.#next !== undefined
    this.#next = copy
    if (isWaiting) return
    this.#writing = this.#writing.then(async () => {
      const next = this.#next
      this.#next = undefined
      if (next !== undefined) await this.#write(next).catch(onFailure)
    })
  }

  /** Resolves once all scheduled writes have finished. */
  async settled(): Promise<void> {
    await this.#writing
  }

  async #write(copy: LocalCopy): Promise<void> {
    const body = jsonBytes(copy)
    const bytes = Buffer.concat([bytesFromText(`${headerPrefix}${checksum(body)}\n`), body])
    const folder = folderOf(this.#path)
    if (folder !== '.') await this.#world.disk.makeDirectory(folder)
    // The temporary name is random, since the processes of one application may share the path.
    const temporary = `${this.#path}.${randomId(this.#world)}.tmp`
    try {
      await replaceFile(this.#world.disk, this.#path, bytes, temporary)
    } catch (error) {
      await this.#world.disk.remove(temporary)
      throw error
    }
  }

  #decode(bytes: Uint8Array): LocalCopy {
    const end = bytes.indexOf('\n'.charCodeAt(0))
    const header = end < 0 ? '' : Buffer.from(bytes.subarray(0, end)).toString('latin1')
    const body = bytes.subarray(end + 1)
    if (!header.startsWith(headerPrefix)) throw this.#damaged('its header is invalid')
    if (header.slice(headerPrefix.length) !== checksum(body))
      throw this.#damaged('its checksum does not match')
    const { service, records, confirmedAtMs } = JSON.parse(textFromBytes(body)) as LocalCopy
    const validated = (record: ConfigRecord | undefined): ConfigRecord | undefined =>
      record === undefined ? undefined : decodeRecord(this.#path, jsonBytes(record))
    return {
      service,
      records: { global: validated(records.global), service: validated(records.service) },
      confirmedAtMs,
    }
  }

  #damaged(why: string): AlthingError {
    return new AlthingError('corrupt', `the local copy ${this.#path} is not used: ${why}`, {
      details: { file: this.#path },
    })
  }
}

function checksum(bytes: Uint8Array): string {
  return createHash('sha256').update(bytes).digest('hex')
}
