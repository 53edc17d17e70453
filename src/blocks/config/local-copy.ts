import { createHash } from 'node:crypto'
import { bytesFromText, textFromBytes } from '../../core/base/bytes.ts'
import { jsonBytes } from '../../core/base/json-bytes.ts'
import { AlthingError, ifError } from '../../core/contracts/errors.ts'
import { randomId } from '../../core/block/names.ts'
import type { World } from '../../core/contracts/world.ts'
import { folderOf, replaceFile } from '../../core/contracts/replace-file.ts'
import { type ConfigRecord, decodeRecord } from './config-record.ts'

/** What a reader ran last, as the store had it: secrets are sealed in it. */
export interface LocalCopy {
  readonly service: string
  readonly records: { readonly global: ConfigRecord | undefined; readonly service: ConfigRecord | undefined }
  /** When the store last confirmed it, by this machine's clock. */
  readonly confirmedAtMs: number
}

const head = 'althing config copy 1 '

/**
 * A file: `althing config copy 1 SHA256` and, on the next line, JSON. Written beside and renamed, so that at each moment it is the old one whole or the new one whole. A file that is damaged all the same is refused by its
 * checksum.
 */
export class LocalCopyFile {
  readonly #world: Pick<World, 'disk' | 'random'>
  readonly #path: string
  #writing: Promise<void> = Promise.resolve()
  #next: LocalCopy | undefined

  constructor(world: Pick<World, 'disk' | 'random'>, path: string) {
    this.#world = { random: world.random, disk: world.disk.reaching?.(path) ?? world.disk }
    this.#path = path
  }

  /** `undefined` when there is none. Rejects with `corrupt`, naming the file, when it is damaged or another service's. */
  async read(service: string): Promise<LocalCopy | undefined> {
    const bytes = await this.#world.disk.read(this.#path).catch(ifError('not-found'))
    if (bytes === undefined) return undefined
    const copy = this.#decode(bytes)
    if (copy.service !== service) throw this.#damaged(`it belongs to the service ${copy.service}`)
    return copy
  }

  /** Returns at once. Of several copies that wait only the newest is written. */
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

  /** Until all that was to be written has been. */
  async settled(): Promise<void> {
    await this.#writing
  }

  async #write(copy: LocalCopy): Promise<void> {
    const body = jsonBytes(copy)
    const bytes = Buffer.concat([bytesFromText(`${head}${checksum(body)}\n`), body])
    const folder = folderOf(this.#path)
    if (folder !== '.') await this.#world.disk.makeDirectory(folder)
    // The workers of one application share the path.
    const temporary = `${this.#path}.${randomId(this.#world)}.tmp`
    try {
      await replaceFile(this.#world.disk, this.#path, bytes, temporary)
    } catch (error) {
      await this.#world.disk.remove(temporary)
      throw error
    }
  }

  #decode(bytes: Uint8Array): LocalCopy {
    const end = bytes.indexOf(10)
    const first = end < 0 ? '' : Buffer.from(bytes.subarray(0, end)).toString('latin1')
    const body = bytes.subarray(end + 1)
    if (!first.startsWith(head)) throw this.#damaged('its header is invalid')
    if (first.slice(head.length) !== checksum(body)) throw this.#damaged('its checksum does not match')
    const { service, records, confirmedAtMs } = JSON.parse(textFromBytes(body)) as LocalCopy
    const whole = (record: ConfigRecord | undefined): ConfigRecord | undefined =>
      record === undefined ? undefined : decodeRecord(this.#path, jsonBytes(record))
    return {
      service,
      records: { global: whole(records.global), service: whole(records.service) },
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
