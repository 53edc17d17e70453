import { backoffMs } from '../../core/base/backoff.ts'
import { sharedAbortController } from '../../core/base/shared-abort.ts'
import { randomId } from '../../core/block/names.ts'
import { AlthingError } from '../../core/contracts/errors.ts'
import { pause } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import { type Attempt, callBackoff } from '../polling/calls.ts'
import type { ListenerEvents, ServerConnection, Topic } from '../polling/server.ts'
import type { ClientFactory, RedisArgument } from './library.ts'
import { Link, subscribeIfAllowed } from './link.ts'
import { defaultName, type Place } from './place.ts'
import { hasDoneNothing, redisError, replyCodeOf } from './redis-errors.ts'
import { type Script, scripts } from './script.ts'
import { sealedIdentity } from './scripts/sealing.ts'
import { toldInfoOf } from './scripts/server-info.ts'
import { sealedError, type SealedPart } from '../../core/contracts/seals.ts'
import type { StoreHealth } from '../../core/contracts/store-health.ts'

/** A Lua script and its arguments. The store's identity is passed before them. */
export interface ScriptCall {
  readonly script: Script
  readonly args: readonly RedisArgument[]
  /** The Redis keys that the script accesses. Default: the store's keys. */
  readonly keys?: readonly string[]
  /** The client's session key, passed in addition to the store's keys. */
  readonly session?: string
}

/** A function that runs Redis commands directly on a connection, outside the store's scripts. */
export type LinkCall = (link: Link) => Promise<unknown>

/** The settings for creating a Redis store that does not exist yet. */
export interface Founding {
  /** The number of partitions for plain Redis keys, or 0 if the store uses none. */
  readonly partitions: number
  /** Whether the store must check for missing keys, because the server's `maxmemory-policy` may evict any of them. */
  readonly isGuarded: boolean
}

export interface RedisConnectionOptions {
  readonly world: World
  readonly factory: ClientFactory
  readonly place: Place
  /** The connection is closed if an expected answer takes longer than this. */
  readonly maxSilentMs: number
  /** Whether to recreate a store that the server has lost. It is set if the store promised no durability. */
  readonly mayRecreate: boolean
  /** The store's id, if it is already known. */
  readonly identity?: string
  readonly founding?: Founding
  /** See `ServerSettings`. */
  readonly hidesInfo?: boolean | undefined
}

const writeScripts = new Set(['apply', 'runJobs', 'plainJobs'])

/** A store's connection to Redis, which reconnects automatically. */
export class RedisConnection implements ServerConnection<ScriptCall | LinkCall, unknown> {
  /** Rises with each reconnect, which may lead to another server. */
  connectCount = 0
  /** @internal */
  health: StoreHealth | undefined
  /** Set once a block needs fencing tokens. Each new connection then checks for lost writes first. */
  protectsTokens = false
  /** The highest revision that the server has acknowledged. */
  seenRevision = 0
  readonly #options: RedisConnectionOptions
  readonly #closing = sharedAbortController()
  #identity: string
  #founding: Founding
  #link: Link | undefined
  #opening: Promise<Link> | undefined
  #failures = 0
  /** The connection that has passed the check for lost writes. Queue scripts cannot detect a restart by themselves. */
  #protectedLink: Link | undefined
  #protecting: Promise<void> | undefined

  constructor(options: RedisConnectionOptions) {
    this.#options = options
    this.#identity = options.identity ?? ''
    this.#founding = options.founding ?? { partitions: 0, isGuarded: false }
  }

  /** The id of the store on the server. It changes if the store is lost and recreated. */
  get identity(): string {
    return this.#identity
  }

  get name(): string {
    return this.#options.place.name
  }

  get closing(): AbortSignal {
    return this.#closing.signal
  }

  close(): Promise<void> {
    this.#closing.abort()
    this.#link?.abandon(new Error('the store is closed'))
    return Promise.resolve()
  }

  /** Resolves with the current connection once it is ready. Rejects if it cannot connect. */
  async link(): Promise<Link> {
    const ready = this.#readyLink()
    if (ready !== undefined) return ready
    this.#opening ??= this.#open().finally(() => {
      this.#opening = undefined
      this.connectCount++
    })
    return await this.#opening
  }

  /** The current connection, if a command on it would wait for nothing: neither a check nor another command. */
  get idleLink(): Link | undefined {
    const link = this.#readyLink()
    return link?.isIdle === true && (!this.protectsTokens || this.#protectedLink === link) ? link : undefined
  }

  /** Sends one call. On a new connection, the check for lost writes runs first, if `protectsTokens` is set. */
  async run(compose: () => ScriptCall | LinkCall, attempt: Attempt): Promise<unknown> {
    const link = this.#readyLink() ?? (await this.link())
    if (this.protectsTokens && this.#protectedLink !== link)
      await (this.#protecting ??= this.#protect(link).finally(() => (this.#protecting = undefined)))
    if (link.isOver) throw new Error('the connection to Redis was closed')
    const call = attempt.send(compose)
    try {
      if (typeof call === 'function') return await call(link)
      const { script, args, session, keys = this.#options.place.keys } = call
      if (this.#isSealed() && writeScripts.has(script.name)) {
        attempt.wasSent = false
        throw sealedError(this.#identity.slice(sealedIdentity.length))
      }
      const all = session === undefined ? keys : [...keys, session]
      return await link.run(script, all, [this.#identity, ...args])
    } catch (error) {
      if (hasDoneNothing(error)) attempt.wasSent = false
      throw await this.#recover(error)
    }
  }

  errorOf(error: unknown): AlthingError {
    return redisError(error)
  }

  listen(topic: Topic, events: ListenerEvents, address?: string): () => void {
    const { channel, broadcasts } = this.#options.place
    if (address !== undefined) return this.subscribe(broadcasts, events, `${broadcasts}:${address}`)
    return this.subscribe(topic === 'changes' ? channel : broadcasts, events)
  }

  subscribe(channel: string, { listening, heard, broken }: ListenerEvents, own?: string): () => void {
    const { world, factory, maxSilentMs } = this.#options
    const client = factory()
    const link = new Link(world, client, maxSilentMs)
    client.on('end', broken)
    client.on('messageBuffer', (_, message) => heard(message as Buffer))
    const start = async (): Promise<void> => {
      await link.connect()
      await link.command('subscribe', [channel])
      if (own !== undefined) await subscribeIfAllowed(link, own)
    }
    start().then(() => listening(), broken)
    return () => link.abandon(new Error('the Redis subscription was closed'))
  }

  /**
   * Opens the store on the server, creating it if needed. With `converts`, also turns an existing store's
   * plain keys on or off.
   */
  async found(
    converts = false,
  ): Promise<{ layout: number; epoch: string; revision: number; founding: Founding }> {
    const link = await this.link()
    const { world, place } = this.#options
    const idIfNew = randomId(world, 16)
    const keys = [...place.keys, place.tried, place.tried]
    const { partitions: wanted, isGuarded } = this.#founding
    // A store that is lost under running clients may have been shared with a `keyPrefix`.
    const isUnshared = place.name === defaultName && this.#identity === ''
    const args = [idIfNew, wanted, converts, isGuarded, isUnshared].map(String)
    const reply = await link.run(scripts.found, keys, args)
    const [identity, layout, epoch, revision, partitions] = reply as [Buffer, number, Buffer, number, number]
    // If the store is lost later, it is recreated with the layout that its clients already use.
    if (this.#identity === '') this.#founding = { partitions, isGuarded }
    this.#identity = identity.toString()
    this.#protectedLink = undefined
    return { layout, epoch: epoch.toString(), revision, founding: this.#founding }
  }

  /** Makes the server refuse writes with this note. Without a note, it accepts them again. */
  async seal(part: SealedPart, note = ''): Promise<void> {
    const topics = `{${this.name}}:topics`
    const keys = [...this.#options.place.keys, topics, `${topics}-sealed`]
    await (await this.link()).run(scripts.seal, keys, [part, note])
    await this.found()
  }

  async skipTo(revision: number): Promise<void> {
    await (await this.link()).run(scripts.skip, this.#options.place.keys, [this.#identity, String(revision)])
  }

  async #protect(link: Link): Promise<void> {
    const { place, mayRecreate } = this.#options
    const args = [this.#identity, mayRecreate, this.seenRevision].map(String)
    try {
      await link.run(scripts.protect, place.keys, args)
    } catch (error) {
      throw await this.#recover(error)
    }
    this.#protectedLink = link
  }

  /**
   * Reacts to our scripts' errors, which say that the server has changed (`ALTHINGMOVED`), or that the store is
   * missing (`ALTHINGGONE`) or another (`ALTHINGOTHER`). Resolves with the error for the caller.
   */
  async #recover(error: unknown): Promise<unknown> {
    const word = replyCodeOf(error)
    if (word === 'ALTHINGMOVED') {
      this.protectsTokens = true
      this.#protectedLink = undefined
    }
    return word === 'ALTHINGGONE' || word === 'ALTHINGOTHER' ? await this.#onStoreLost(error) : error
  }

  #isSealed(): boolean {
    return this.#identity.startsWith(sealedIdentity)
  }

  #readyLink(): Link | undefined {
    return this.#opening === undefined && this.#link?.isOver === false ? this.#link : undefined
  }

  async #open(): Promise<Link> {
    const { world, factory, maxSilentMs } = this.#options
    if (this.#failures > 0) await pause(world, backoffMs(world.random, callBackoff, this.#failures - 1))
    if (this.closing.aborted) throw new Error('the store is closed')
    const link = new Link(world, factory(), maxSilentMs)
    this.#link = link
    try {
      await link.connect()
      if (this.#options.hidesInfo === true) await this.#storeServerInfo(link)
    } catch (error) {
      this.#failures++
      link.abandon(error as Error)
      throw error
    }
    this.#failures = 0
    return link
  }

  async #storeServerInfo(link: Link): Promise<void> {
    const told = toldInfoOf(String(await link.command('info', [])))
    await link.run(scripts.tell, this.#options.place.keys, [told])
  }

  /** Handles a store that is missing, or was replaced by another. Resolves with the error for the caller. */
  async #onStoreLost(cause: unknown): Promise<AlthingError> {
    const { world, place, mayRecreate } = this.#options
    if (this.#isSealed() || String(cause).includes(`ALTHINGOTHER ${sealedIdentity}`)) {
      await this.found()
      return new AlthingError('unavailable', 'the store was sealed or unsealed', { cause, outcome: 'none' })
    }
    if (!mayRecreate) {
      const message = `the store '${place.name}' is no longer on the Redis server: it was deleted, or replaced by an older state. The call had no effect. Reopen the store, and restart every process that holds its locks or leases`
      return new AlthingError('corrupt', message, { cause, outcome: 'none' })
    }
    const before = this.#identity
    await this.found()
    if (this.#identity !== before)
      world.logger.log('warn', "the Redis server has lost the store's data; continuing with an empty store", {
        store: place.name,
      })
    return new AlthingError(
      'unavailable',
      "the Redis server lost the store's data, and an empty store was created",
      { cause, outcome: 'none' },
    )
  }
}
