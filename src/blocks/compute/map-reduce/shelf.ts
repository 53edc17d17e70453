import type { StoreParts } from '../../../core/block/store-parts.ts'
import { forUpkeep } from '../../../core/contracts/beat.ts'
import { NodeAesGcm } from '../../../core/base/aes-gcm.ts'
import { prefixRange } from '../../../core/base/bytes.ts'
import { isLoopback, parseAddress } from '../../../core/contracts/address.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import type { Listener, PeerKey } from '../../../core/contracts/world.ts'
import { randomId } from '../../../core/block/names.ts'
import { readWholeRange } from '../../../core/block/range-pages.ts'
import { defaultPeerAddress } from '../../../core/peers/peer-address.ts'
import { peerKeyOf } from '../../../core/peers/peer-key.ts'
import { keys } from '../compute-keys.ts'
import type { Machine, ShelfFile, TaskServices } from '../workers/machine.ts'
import { OpenFiles } from './open-files.ts'
import { addressOption, ChunkClient, serveChunks } from './shelf-link.ts'

export interface ShelfOptions extends StoreParts {
  readonly machine: Pick<Machine, 'disk' | 'network'>
  readonly address: string | undefined
  readonly maxKeptBytes: number
}

interface Stored {
  /** Absent: it stays until the shelf is closed. */
  readonly job: string | undefined
  readonly chunks: (Uint8Array | { readonly offset: number; readonly length: number })[]
  diskBytes: number
  peerKey?: PeerKey | undefined
}

/** Starts the name of a file that is served over TLS. The names of other files are hexadecimal. */
const tlsMark = 't'
const tidyMs = 2_000
const cipher = new NodeAesGcm()
const nothing = new Uint8Array()

/**
 * The intermediate data of one process, which others fetch from it. Nothing is synced: lost data are computed again.
 *
 * Each file is sealed with a key of its own that travels only through the store. So a chunk is of no use to others on the network, and damage is noticed.
 * Off loopback, a connection uses TLS with a peer key derived from the first file that it fetches.
 */
export class Shelf {
  readonly #options: ShelfOptions
  readonly #peerKeys = new Map<string, PeerKey>()
  readonly #client: ChunkClient
  readonly #open: OpenFiles
  readonly #files = new Map<string, Stored>()
  readonly #closing = new AbortController()
  #keptBytes = 0
  #listener: Promise<Listener> | undefined

  /** Listens only once it has data. Throws `invalid-argument`. */
  constructor(options: ShelfOptions) {
    const { address, machine, world } = options
    if (address !== undefined && ['0.0.0.0', '::'].includes(parseAddress(address).host))
      throw invalidArgument('address', address, "one that other machines can reach, such as '10.0.0.5:7500'")
    this.#options = options
    this.#open = new OpenFiles(machine.disk)
    this.#client = new ChunkClient(machine.network, world.timers)
  }

  /** Where it listens, or will listen. */
  async address(): Promise<string> {
    const { address, world, store } = this.#options
    return address ?? (await defaultPeerAddress(world, store.serverHosts, addressOption))
  }

  /** Appends to one new file, one chunk at a time. The file is removed when its job is gone. */
  writer(job: string | undefined): TaskServices['shelve'] {
    const stored: Stored = { job, chunks: [], diskBytes: 0 }
    let made: ShelfFile | undefined
    return async (chunk, isKept) => {
      this.#closing.signal.throwIfAborted()
      made ??= await this.#newFile()
      if (stored.chunks.length > 0 && !this.#files.has(made.file))
        throw new Error('the map-reduce job that owns this data has ended')
      this.#files.set(made.file, stored)
      stored.peerKey ??= this.#peerKeyOf(made)
      if (stored.peerKey !== undefined) this.#peerKeys.set(stored.peerKey.id, stored.peerKey)
      const sealed = cipher.seal(
        Buffer.from(made.secret, 'base64'),
        nonceOf(stored.chunks.length),
        chunk,
        nothing,
      )
      if (isKept && this.#keptBytes + sealed.length <= this.#options.maxKeptBytes) {
        this.#keptBytes += sealed.length
        stored.chunks.push(sealed)
      } else {
        const offset = stored.diskBytes
        stored.diskBytes += sealed.length
        stored.chunks.push({ offset, length: sealed.length })
        await this.#open.use(`shelf/${made.file}`, offset === 0, (file) => file.write(offset, [sealed]))
      }
      return made
    }
  }

  /** `undefined`: it cannot be reached, is gone, or is damaged. */
  async fetch(from: ShelfFile, index: number): Promise<Uint8Array | undefined> {
    const { address, file, secret } = from
    const name = `${file}/${index}`
    const sealed = await (this.#files.has(file)
      ? this.#read(name)
      : this.#client.ask(address, name, this.#peerKeyOf(from)))
    return sealed && cipher.open(Buffer.from(secret, 'base64'), nonceOf(index), sealed, nothing)
  }

  async close(): Promise<void> {
    this.#closing.abort()
    this.#client.close()
    await (await this.#listener?.catch(() => undefined))?.close()
    for (const [file, stored] of this.#files) await this.#remove(file, stored)
  }

  #peerKeyOf({ file, secret }: ShelfFile): PeerKey | undefined {
    const usesTls = file.startsWith(tlsMark) && this.#options.machine.network.supportsPeerKeys === true
    return usesTls ? peerKeyOf('compute', secret) : undefined
  }

  async #newFile(): Promise<ShelfFile> {
    const { world, machine } = this.#options
    this.#listener ??= this.#listen()
    const { address } = await this.#listener.catch((error: unknown) => {
      this.#listener = undefined
      throw error
    })
    this.#closing.signal.throwIfAborted()
    // Each time: systems remove old temporary folders.
    await machine.disk.makeDirectory('shelf')
    const mark = machine.network.supportsPeerKeys === true && !isLoopback(address) ? tlsMark : ''
    return {
      address,
      file: mark + randomId(world),
      secret: Buffer.from(world.random.bytes(32)).toString('base64'),
    }
  }

  async #listen(): Promise<Listener> {
    const { network } = this.#options.machine
    const listener = await network.listen(
      await this.address(),
      (connection) => serveChunks(connection, (name) => this.#read(name)),
      { peerKeys: this.#peerKeys },
    )
    void this.#keepTidy()
    return listener
  }

  async #read(name: string): Promise<Uint8Array | undefined> {
    const [file = '', index] = name.split('/')
    const chunk = this.#files.get(file)?.chunks[Number(index)]
    if (chunk === undefined || chunk instanceof Uint8Array) return chunk
    return await this.#open
      .use(`shelf/${file}`, false, (opened) => opened.read(chunk.offset, chunk.length))
      .catch(() => undefined)
  }

  async #keepTidy(): Promise<void> {
    const { store, world } = this.#options
    const { signal } = this.#closing
    for (; !signal.aborted; await pause(forUpkeep(world), tidyMs, signal)) {
      // Listed before the read, so the read knows the job of each.
      const files = [...this.#files].filter(([, { job }]) => job !== undefined)
      if (files.length === 0) continue
      const jobs = await readWholeRange(
        store,
        { ...prefixRange(keys.jobs), keysOnly: true },
        { signal },
      ).catch(() => undefined)
      const open = jobs && new Set(jobs.kvs.map(({ key }) => key))
      for (const [file, stored] of files)
        if (open?.has(keys.jobs + stored.job) === false) await this.#remove(file, stored)
    }
  }

  async #remove(file: string, { chunks, peerKey }: Stored): Promise<void> {
    const { machine, world } = this.#options
    if (!this.#files.delete(file)) return
    if (peerKey !== undefined) this.#peerKeys.delete(peerKey.id)
    for (const chunk of chunks) if (chunk instanceof Uint8Array) this.#keptBytes -= chunk.length
    await this.#open.close(`shelf/${file}`)
    await machine.disk.remove(`shelf/${file}`).catch((error: unknown) => {
      world.logger.log(
        'warn',
        'could not delete a temporary map-reduce file; it stays in the scratch folder',
        { error: String(error) },
      )
    })
  }
}

/** A key seals one file, so the chunk's index is a nonce that is never used twice. */
function nonceOf(index: number): Uint8Array {
  const nonce = Buffer.alloc(12)
  nonce.writeUInt32BE(index)
  return nonce
}
