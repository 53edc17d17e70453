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
import { addressOption, ChunkClient, serveChunks } from './chunk-transport.ts'

export interface ShuffleStoreOptions extends StoreParts {
  readonly machine: Pick<Machine, 'disk' | 'network'>
  readonly address: string | undefined
  readonly maxKeptBytes: number
}

interface StoredFile {
  /** The job that owns the file. If undefined, the file stays until the store is closed. */
  readonly job: string | undefined
  readonly chunks: (Uint8Array | { readonly offset: number; readonly length: number })[]
  diskBytes: number
  peerKey?: PeerKey | undefined
}

/** The first character in the name of a file that is served over TLS. Other names are hexadecimal. */
const tlsMark = 't'
const cleanupMs = 2_000
const cipher = new NodeAesGcm()
const nothing = new Uint8Array()

/**
 * Stores the intermediate map-reduce data of one process, and serves it to other processes. Nothing is synced,
 * because lost data is recomputed.
 *
 * Each file is encrypted with its own key, which travels only through the store. So eavesdroppers cannot read a
 * chunk, and damage is detected. Off loopback, a connection uses TLS with a peer key derived from its first file.
 */
export class ShuffleStore {
  readonly #options: ShuffleStoreOptions
  readonly #peerKeys = new Map<string, PeerKey>()
  readonly #client: ChunkClient
  readonly #open: OpenFiles
  readonly #files = new Map<string, StoredFile>()
  readonly #closing = new AbortController()
  #keptBytes = 0
  #listener: Promise<Listener> | undefined

  /** Starts to listen only when the first file is written. Throws `invalid-argument`. */
  constructor(options: ShuffleStoreOptions) {
    const { address, machine, world } = options
    if (address !== undefined && ['0.0.0.0', '::'].includes(parseAddress(address).host))
      throw invalidArgument('address', address, "one that other machines can reach, such as '10.0.0.5:7500'")
    this.#options = options
    this.#open = new OpenFiles(machine.disk)
    this.#client = new ChunkClient(machine.network, world.timers)
  }

  /** The address at which other processes fetch chunks. */
  async address(): Promise<string> {
    const { address, world, store } = this.#options
    return address ?? (await defaultPeerAddress(world, store.serverHosts, addressOption))
  }

  // Returns a function that appends chunks to one new file. A chunk that `isKept` stays in memory while there is room.
  // The file is removed when its job has ended.
  writer(job: string | undefined): TaskServices['shelve'] {
    const stored: StoredFile = { job, chunks: [], diskBytes: 0 }
    let location: ShelfFile | undefined
    return async (chunk, isKept) => {
      this.#closing.signal.throwIfAborted()
      location ??= await this.#newFile()
      if (stored.chunks.length > 0 && !this.#files.has(location.file))
        throw new Error('the map-reduce job that owns this data has ended')
      this.#files.set(location.file, stored)
      stored.peerKey ??= this.#peerKeyOf(location)
      if (stored.peerKey !== undefined) this.#peerKeys.set(stored.peerKey.id, stored.peerKey)
      const key = Buffer.from(location.secret, 'base64')
      const sealed = cipher.seal(key, nonceOf(stored.chunks.length), chunk, nothing)
      if (isKept && this.#keptBytes + sealed.length <= this.#options.maxKeptBytes) {
        this.#keptBytes += sealed.length
        stored.chunks.push(sealed)
      } else {
        const offset = stored.diskBytes
        stored.diskBytes += sealed.length
        stored.chunks.push({ offset, length: sealed.length })
        await this.#open.use(`shelf/${location.file}`, offset === 0, (file) => file.write(offset, [sealed]))
      }
      return location
    }
  }

  /** Reads a local or remote chunk. Resolves to `undefined` if it is unreachable, deleted or damaged. */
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
    // Create the folder every time, since operating systems remove old temporary folders.
    await machine.disk.makeDirectory('shelf')
    const mark = machine.network.supportsPeerKeys === true && !isLoopback(address) ? tlsMark : ''
    const secret = Buffer.from(world.random.bytes(32)).toString('base64')
    return { address, file: mark + randomId(world), secret }
  }

  async #listen(): Promise<Listener> {
    const { network } = this.#options.machine
    const listener = await network.listen(
      await this.address(),
      (connection) => serveChunks(connection, (name) => this.#read(name)),
      { peerKeys: this.#peerKeys },
    )
    void this.#removeFilesOfEndedJobs()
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

  async #removeFilesOfEndedJobs(): Promise<void> {
    const { store, world } = this.#options
    const { signal } = this.#closing
    for (; !signal.aborted; await pause(forUpkeep(world), cleanupMs, signal)) {
      // List the files before reading the jobs, so that a job which starts in between does not look ended.
      const files = [...this.#files].filter(([, { job }]) => job !== undefined)
      if (files.length === 0) continue
      const range = { ...prefixRange(keys.jobs), keysOnly: true }
      const jobs = await readWholeRange(store, range, { signal }).catch(() => undefined)
      const liveJobs = jobs && new Set(jobs.kvs.map(({ key }) => key))
      for (const [file, stored] of files)
        if (liveJobs?.has(keys.jobs + stored.job) === false) await this.#remove(file, stored)
    }
  }

  async #remove(file: string, { chunks, peerKey }: StoredFile): Promise<void> {
    const { machine, world } = this.#options
    if (!this.#files.delete(file)) return
    if (peerKey !== undefined) this.#peerKeys.delete(peerKey.id)
    for (const chunk of chunks) if (chunk instanceof Uint8Array) this.#keptBytes -= chunk.length
    await this.#open.close(`shelf/${file}`)
    await machine.disk.remove(`shelf/${file}`).catch((error: unknown) => {
      const message = 'could not delete a temporary map-reduce file; it stays in the scratch folder'
      world.logger.log('warn', message, { error: String(error) })
    })
  }
}

/** Each key encrypts one file only, so the chunk's index is a unique nonce. */
function nonceOf(index: number): Uint8Array {
  const nonce = Buffer.alloc(12)
  nonce.writeUInt32BE(index)
  return nonce
}
