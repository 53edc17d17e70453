// The two sources of cache changes for `ChangeFeed`: a watched store key, and the notices of plain keys on Redis.
import type { PlainKeys, PlainNotices } from '../../core/contracts/plain-keys.ts'
import type { CallOptions, Store } from '../../core/contracts/store.ts'
import { untilAborted } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import { type CacheChange, changesKey, decodeChange } from './cache-keys.ts'

/** The changes of all caches, numbered within each partition. */
export interface ChangeSource {
  /** True if a connection can lose changes without breaking. */
  readonly isLossy: boolean
  newest(call: CallOptions): Promise<number[]>
  /** Resolves at a gap, or when the signal fires. */
  follow(follower: ChangeFollower, signal: AbortSignal): Promise<void>
}

export interface ChangeFollower {
  /** `heard` has the last change number of each partition. The source advances it in place. */
  began(heard: number[]): void
  hear(change: CacheChange, revision: number): void
  advanced(): void
}

/** A change's number is the version of the key that is written with it. */
export function storeChanges(store: Store): ChangeSource {
  return {
    isLossy: false,
    newest: async (call) => [(await store.range({ key: changesKey }, call)).kvs[0]?.version ?? 0],
    async follow(follower, signal) {
      const { kvs, revision } = await store.range({ key: changesKey }, { signal })
      const heard: [number] = [kvs[0]?.version ?? 0]
      follower.began(heard)
      for await (const batch of store.watch({ key: changesKey, fromRevision: revision + 1, signal })) {
        if (batch.kind === 'resync') return
        for (const event of batch.kind === 'events' ? batch.events : []) {
          if (event.type === 'delete' || event.kv.version !== heard[0] + 1) return
          heard[0]++
          const change = decodeChange(event.kv.value)
          if (change !== undefined) follower.hear(change, event.kv.modRevision)
        }
        follower.advanced()
      }
    },
  }
}

/** Changes that arrive as pub/sub notices. Each message names the one before it, so a gap shows. */
export class PlainChanges implements ChangeSource {
  readonly isLossy = true
  readonly #keys: PlainKeys
  readonly #inStore: ChangeSource
  readonly #world: World
  #storeVersion: number | undefined

  constructor(keys: PlainKeys, store: Store, world: World) {
    this.#keys = keys
    this.#inStore = storeChanges(store)
    this.#world = world
  }

  async newest(call: CallOptions): Promise<number[]> {
    this.#reportOlderClients(call).catch(() => {})
    return (await this.#keys.heads(call)).map(({ noticed }) => noticed)
  }

  async follow(follower: ChangeFollower, signal: AbortSignal): Promise<void> {
    const listening = Promise.withResolvers<boolean>()
    const ended = Promise.withResolvers<void>()
    // It subscribes first, and then reads the newest numbers. Messages that come in between wait here.
    const early: PlainNotices[] = []
    let heard: number[] | undefined
    const hear = (message: PlainNotices): void => {
      if (heard === undefined) early.push(message)
      else if (!passOn(message, heard, follower)) ended.resolve()
    }
    const stop = this.#keys.listen({
      listening: () => listening.resolve(true),
      heard: hear,
      broken: () => ended.resolve(),
    })
    const silence = this.#world.timers.after(10_000, () => listening.resolve(false))
    try {
      if (!(await untilAborted(Promise.race([listening.promise, ended.promise]), signal))) return
      heard = await this.newest({ signal })
      follower.began(heard)
      for (const message of early.splice(0)) hear(message)
      await untilAborted(ended.promise, signal)
    } finally {
      heard = []
      silence.cancel()
      stop()
    }
  }

  async #reportOlderClients(call: CallOptions): Promise<void> {
    const [version = 0] = await this.#inStore.newest(call)
    this.#storeVersion ??= version
    if (version <= this.#storeVersion) return
    this.#storeVersion = Infinity
    this.#world.logger.log(
      'error',
      "another client stores this Redis store's caches outside plain keys, so the two miss each other's invalidations: upgrade that client",
    )
  }
}

/** Passes a message's changes to the follower. Returns false at a gap. */
function passOn(message: PlainNotices, heard: number[], follower: ChangeFollower): boolean {
  const { partition, after, notices } = message
  const last = heard[partition] ?? -1
  // A message from before the subscription began is not a gap.
  if (after !== last) return notices.every(({ revision }) => revision <= last)
  for (const { revision, value } of notices) {
    heard[partition] = revision
    const change = JSON.parse(value) as CacheChange
    // A change of the whole cache concerns all partitions, whose revisions do not compare. So it outdates everything.
    follower.hear(change, (change.all ?? change.loads) ? Infinity : revision)
  }
  follower.advanced()
  return true
}
