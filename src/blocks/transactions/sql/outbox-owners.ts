// Outboxes with different names may share a table. Each row carries its outbox's tag, and a relay leaves the
// rows of other outboxes alone. The tag is a first `id` field in the message's JSON, which the real one
// overrides: so the table needs no new column, and a reader gets the message unchanged.
import { putJson, readKeys } from '../../../core/block/key-operations.ts'
import { isPermanent, reportFailure } from '../../../core/contracts/background-failure.ts'
import type { Store } from '../../../core/contracts/store.ts'
import type { World } from '../../../core/contracts/world.ts'
import { digestOf } from '../../../core/block/digest.ts'
import { transactionsPrefix } from '../../workflows/adapters/keys/run-keys.ts'

const start = '{"id":"'
const tagPattern = /^outbox:[0-9a-f]{16}$/
const tagChars = 23
/** How long another outbox has to start its first relay. */
const adoptAfterMs = 5_000

/** A SQL expression for a row's tag. */
export const tagColumn = `substr(message, ${start.length + 1}, ${tagChars})`

/** A SQL condition. Its tags come from {@link OutboxOwners}, so they need no escaping. */
export function withoutTags(tags: readonly string[]): string {
  return tags.length === 0 ? '1 = 1' : `${tagColumn} not in ('${tags.join("', '")}')`
}

export class OutboxOwners {
  readonly #store: Store
  readonly #world: World
  readonly #name: string
  readonly #tag: string
  /** For each other outbox, the monotonic time until which this relay skips its rows. */
  readonly #skipUntilMs = new Map<string, number>()
  readonly #adopted = new Set<string>()

  constructor(store: Store, world: World, name: string) {
    this.#store = store
    this.#world = world
    this.#name = name
    this.#tag = `outbox:${digestOf(name).slice(0, 16)}`
  }

  tagged(message: string): string {
    return `${start}${this.#tag}",${message.slice(1)}`
  }

  /** Records permanently that this outbox has its own relay. */
  async register(signal: AbortSignal): Promise<void> {
    await this.#store
      .txn({ then: [putJson(keyOf(this.#tag), this.#name)] }, { signal })
      .catch((error: unknown) => {
        if (!isPermanent(error)) throw error
        const text =
          "could not register an outbox relay in the store; relays of other outboxes that share the SQL table may send this outbox's messages"
        reportFailure(this.#world, text, error, { outbox: this.#name })
      })
  }

  /** Those of `tags` that belong to other outboxes with their own relays. */
  async relayedByOthers(tags: readonly string[], signal?: AbortSignal): Promise<string[]> {
    const others = this.#othersAmong(tags)
    const found = others.length === 0 ? [] : await readKeys(this.#store, others.map(keyOf), { signal })
    return others.filter((_, i) => found[i] !== undefined)
  }

  /** The tags that the relay must skip now. */
  get skipped(): string[] {
    const nowMs = this.#world.clock.monotonicMs()
    return [...this.#skipUntilMs].filter(([, untilMs]) => untilMs > nowMs).map(([tag]) => tag)
  }

  /** A SQL condition for the rows that hold up their key: untagged, own and adopted ones. */
  get blocking(): string {
    const tags = [this.#tag, ...this.#adopted].join("', '")
    return `(${tagColumn} not like 'outbox:%' or ${tagColumn} in ('${tags}'))`
  }

  /**
   * Whether the relay may send rows with these tags. If not, it must select them again. It adopts an outbox
   * that never had a relay, because a program may add under one name and relay under another.
   */
  async maySend(tags: readonly string[], signal: AbortSignal): Promise<boolean> {
    const others = this.#othersAmong(tags)
    const { clock, logger } = this.#world
    for (const tag of await this.relayedByOthers(others, signal)) this.#skipUntilMs.set(tag, Infinity)
    for (const tag of others)
      if (!this.#skipUntilMs.has(tag)) this.#skipUntilMs.set(tag, clock.monotonicMs() + adoptAfterMs)
    if (this.skipped.some((tag) => others.includes(tag))) return false
    const orphans = others.filter((tag) => !this.#adopted.has(tag))
    for (const tag of orphans) {
      this.#adopted.add(tag)
      logger.log(
        'warn',
        'this relay also sends the messages of another outbox, which shares its table and has never had a relay; to keep them apart, start a relay for that outbox or give it its own table',
        { outbox: this.#name },
      )
    }
    return orphans.length === 0
  }

  #othersAmong(tags: readonly string[]): string[] {
    return [...new Set(tags)].filter((tag) => tag !== this.#tag && tagPattern.test(tag))
  }
}

function keyOf(tag: string): string {
  return `${transactionsPrefix}outboxes/${tag.slice('outbox:'.length)}`
}
