import { isAlthingError } from '../../../core/contracts/errors.ts'
import type { WatchEvent } from '../../../core/contracts/store.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import type { World } from '../../../core/contracts/world.ts'
import type { Transfer } from '../model/shard-map.ts'
import type { ShardRequest } from '../model/shard-requests.ts'
import { decodeChanges, type ShardChanges } from './shard-changes.ts'

/** Asks the leader of a shard. Rejects when the keeper is to stop. */
export type AskShard = (shard: number, request: ShardRequest) => Promise<unknown>

/** The source stops serving the keys once it is so few changes ahead, or after so many rounds of catching up. */
const closeEnoughEvents = 256
const maxCatchUpRounds = 32
const askAgainMs = 20

/**
 * Moves keys from one shard to another while both serve: see `handover.ts`. Resolves with the revision of the handover once the target serves them. It can be begun again
 * at any point.
 */
export async function transferKeys(world: World, ask: AskShard, transfer: Transfer): Promise<number> {
  try {
    return await new Attempt(world, ask, transfer).run(false)
  } catch (error) {
    if (!isAlthingError(error, 'compacted')) throw error
    // The source changes faster than its history can hold: the keys must stand still while they are copied.
    return await new Attempt(world, ask, transfer).run(true)
  }
}

/** Removes the keys that are not the shard's own. */
export async function sweepShard(ask: AskShard, shard: number, transfer: number, attempt = 0): Promise<void> {
  for (let from: string | null = ''; from !== null; )
    from = (await ask(shard, { type: 'sweep', transfer, attempt, from })) as string | null
}

class Attempt {
  readonly #world: World
  readonly #ask: AskShard
  readonly #transfer: Transfer
  #attempt = 0
  #step = 0
  /** The target has all changes up to here. */
  #revision = 0

  constructor(world: World, ask: AskShard, transfer: Transfer) {
    this.#world = world
    this.#ask = ask
    this.#transfer = transfer
  }

  async run(standsStill: boolean): Promise<number> {
    const { id: transfer, from, to, spans } = this.#transfer
    const handOver = (): Promise<number> => this.#until(from, { type: 'handOver', transfer, spans })
    const attempt = (await this.#ask(to, { type: 'receive', transfer })) as number
    if (attempt === 0) return await handOver()
    this.#attempt = attempt
    await sweepShard(this.#ask, to, transfer, attempt)
    if (standsStill) await handOver()
    await this.#copy()
    for (let round = 0; !standsStill && round < maxCatchUpRounds; round++) {
      const { more, events } = await this.#catchUp()
      if (!more && events.length <= closeEnoughEvents) break
    }
    const revision = await handOver()
    while (!standsStill && this.#revision < revision) await this.#catchUp()
    await this.#until(to, { type: 'takeOver', transfer, attempt, spans, revision })
    return revision
  }

  /** The pages are of different moments. The changes since the first are staged after them, and make them one. */
  async #copy(): Promise<void> {
    const { from: source, spans } = this.#transfer
    for (let from: string | null = ''; from !== null; ) {
      const [wire, next] = (await this.#ask(source, { type: 'scan', spans, from })) as [
        unknown,
        string | null,
      ]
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

  /** Until the shard's prepared transactions have ended, and it answers with a revision. */
  async #until(shard: number, request: ShardRequest): Promise<number> {
    for (;;) {
      const revision = (await this.#ask(shard, request)) as number
      if (revision > 0) return revision
      await pause(this.#world, askAgainMs)
    }
  }
}
