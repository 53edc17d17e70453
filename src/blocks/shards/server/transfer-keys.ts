import { isAlthingError } from '../../../core/contracts/errors.ts'
import type { WatchEvent } from '../../../core/contracts/store.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import type { World } from '../../../core/contracts/world.ts'
import type { Transfer } from '../model/shard-map.ts'
import type { ShardRequest } from '../model/shard-requests.ts'
import { decodeChanges, type ShardChanges } from './shard-changes.ts'

/** Sends a request to a shard's leader. Rejects once the shard keeper must stop. */
export type AskShard = (shard: number, request: ShardRequest) => Promise<unknown>

/** The source hands the keys over once it is at most this many changes ahead, or after `maxCatchUpRounds`. */
const closeEnoughEvents = 256
const maxCatchUpRounds = 32
const retryMs = 20

/**
 * Moves keys between two shards while both serve, and resolves with the handover's revision. It can be restarted at
 * any point. See `handover.ts`.
 */
export async function transferKeys(world: World, ask: AskShard, transfer: Transfer): Promise<number> {
  try {
    return await new Attempt(world, ask, transfer).run({ freezesKeys: false })
  } catch (error) {
    if (!isAlthingError(error, 'compacted')) throw error
    // The source changes faster than its history can hold, so the keys must be frozen while they are copied.
    return await new Attempt(world, ask, transfer).run({ freezesKeys: true })
  }
}

/** Removes the keys that a shard does not own. */
export async function sweepShard(ask: AskShard, shard: number, transfer: number, attempt = 0): Promise<void> {
  for (let from: string | null = ''; from !== null;)
    from = (await ask(shard, { type: 'sweep', transfer, attempt, from })) as string | null
}

/** One attempt at a transfer. The target "stages" keys: it stores them, but serves them only after `takeOver`. */
class Attempt {
  readonly #world: World
  readonly #ask: AskShard
  readonly #transfer: Transfer
  #attempt = 0
  #step = 0
  /** The target has all changes up to this revision. */
  #revision = 0

  constructor(world: World, ask: AskShard, transfer: Transfer) {
    this.#world = world
    this.#ask = ask
    this.#transfer = transfer
  }

  /** Copies the keys, catches up, and changes their owner. With `freezesKeys`, the source stops serving them first. */
  async run({ freezesKeys }: { readonly freezesKeys: boolean }): Promise<number> {
    const { id: transfer, from, to, spans } = this.#transfer
    const handOver = (): Promise<number> => this.#untilRevision(from, { type: 'handOver', transfer, spans })
    const attempt = (await this.#ask(to, { type: 'receive', transfer })) as number
    // The target has already taken over. Repeating `handOver` returns its revision.
    if (attempt === 0) return await handOver()
    this.#attempt = attempt
    await sweepShard(this.#ask, to, transfer, attempt)
    if (freezesKeys) await handOver()
    await this.#copy()
    for (let round = 0; !freezesKeys && round < maxCatchUpRounds; round++) {
      const { more, events } = await this.#catchUp()
      if (!more && events.length <= closeEnoughEvents) break
    }
    const revision = await handOver()
    while (!freezesKeys && this.#revision < revision) await this.#catchUp()
    await this.#untilRevision(to, { type: 'takeOver', transfer, attempt, spans, revision })
    return revision
  }

  // Copies the keys in pages from different moments. Staging the changes since the first page makes them consistent.
  async #copy(): Promise<void> {
    const { from: source, spans } = this.#transfer
    for (let from: string | null = ''; from !== null;) {
      const page = await this.#ask(source, { type: 'scan', spans, from })
      const [wire, next] = page as [unknown, string | null]
      const { revision, events } = decodeChanges(wire)
      if (from === '') this.#revision = revision
      await this.#stage(events)
      from = next
    }
  }

  async #catchUp(): Promise<ShardChanges> {
    const { from, spans } = this.#transfer
    const changes = decodeChanges(await this.#ask(from, { type: 'changes', spans, after: this.#revision }))
    await this.#stage(changes.events)
    this.#revision = changes.revision
    return changes
  }

  async #stage(events: readonly WatchEvent[]): Promise<void> {
    if (events.length === 0) return
    const { id: transfer, to } = this.#transfer
    await this.#ask(to, { type: 'stage', transfer, attempt: this.#attempt, step: ++this.#step, events })
  }

  /** Repeats a request until the shard's prepared transactions have ended, and it returns a revision. */
  async #untilRevision(shard: number, request: ShardRequest): Promise<number> {
    for (;;) {
      const revision = (await this.#ask(shard, request)) as number
      if (revision > 0) return revision
      await pause(this.#world, retryMs)
    }
  }
}
