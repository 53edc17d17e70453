import type { JsonValue } from '../../../core/base/json-value.ts'
import type { KeyValue, WatchBatch, WatchEvent } from '../../../core/contracts/store.ts'
import { eventKey, eventRevision } from '../../../core/model/key-span.ts'
import type { Operation } from '../../../testing/history/operation.ts'
import { type ShardUser, textOf } from './shard-user.ts'
import { attempt } from '../../../testing/store-simulation/client-calls.ts'

/**
 * Mirrors all keys through one watch, starting from an empty store. Each event must follow from its key's previous
 * one, so a lost, repeated or reordered event shows at the key's next event, or in the final comparison.
 */
export class Follower {
  readonly counts = { watchEvents: 0, watchResyncs: 0 }
  isWatching = false
  readonly #mirror = new Map<string, KeyValue>()
  /** The batch number and revision of the event that put each value. */
  readonly #deliveryByValue = new Map<JsonValue, string>()
  #revision = 0
  #batches = 0

  async follow(user: ShardUser): Promise<void> {
    const watch = user.store.watch({ key: 'a', end: 'z', previous: true, progressMs: 500 })
    await attempt(user, async () => {
      for await (const batch of watch) {
        const problem = this.#take(batch)
        if (problem !== undefined) user.observations.violated('watch-delivery', problem)
      }
    })
    user.observations.violated('watch-delivery', 'the watch ended by itself')
  }

  holds(kvs: readonly KeyValue[]): boolean {
    return (
      kvs.length === this.#mirror.size &&
      kvs.every((kv) => describe(this.#mirror.get(kv.key)) === describe(kv))
    )
  }

  /** Checks that a transaction's puts were delivered together, and only if it took effect. Returns any problem. */
  judge(operations: readonly Operation[]): string | undefined {
    for (const { input, output, outcome } of operations) {
      // A step is `[verb, key, value]`. An `if` step is a condition, and its output is the value that was found.
      const steps = input as readonly (readonly JsonValue[])[]
      const events = steps
        .filter(([verb]) => verb === 'put')
        .map(([, , value]) => this.#deliveryByValue.get(value ?? null))
      if (new Set(events).size > 1)
        return `the puts of ${JSON.stringify(input)} were not delivered atomically: ${events.join(', ')}`
      if (events.length === 0 || outcome === 'unknown') continue
      const tookEffect =
        outcome === 'ok' &&
        steps.every(([verb, , value], i) => verb !== 'if' || value === (output as JsonValue[])[i])
      if (!tookEffect && events[0] !== undefined)
        return `${JSON.stringify(input)} had no effect, but produced a watch event`
      if (tookEffect && events[0] === undefined && this.counts.watchResyncs === 0)
        return `${JSON.stringify(input)} produced no watch event`
    }
    return undefined
  }

  #take(batch: WatchBatch): string | undefined {
    if (batch.revision < this.#revision)
      return `${batch.kind} at revision ${batch.revision} came after ${this.#revision}`
    const previousRevision = this.#revision
    this.#batches++
    this.isWatching = true
    if (batch.kind === 'resync') {
      this.counts.watchResyncs++
      this.#mirror.clear()
      for (const kv of batch.kvs) this.#mirror.set(kv.key, kv)
    }
    for (const event of batch.kind === 'events' ? batch.events : []) {
      const revision = eventRevision(event)
      if (revision <= previousRevision || revision < this.#revision || revision > batch.revision)
        return `an event of ${eventKey(event)} at revision ${revision} came after ${this.#revision}, in a batch up to ${batch.revision}`
      this.#revision = revision
      const problem = this.#apply(event)
      if (problem !== undefined) return problem
    }
    this.#revision = batch.revision
    return undefined
  }

  #apply(event: WatchEvent): string | undefined {
    const key = eventKey(event)
    const known = this.#mirror.get(key)
    this.counts.watchEvents++
    if (describe(event.previous) !== describe(known))
      return `the ${event.type} of ${key} at revision ${eventRevision(event)} follows ${describe(event.previous)}, but the watch last told of ${describe(known)}`
    if (event.type === 'delete') return this.#mirror.delete(key) ? undefined : `${key} was deleted twice`
    const value = textOf(event.kv)
    if (event.kv.version !== (known?.version ?? 0) + 1)
      return `${key} went from ${describe(known)} to ${describe(event.kv)}`
    if (event.kv.lease === 0 && this.#deliveryByValue.has(value)) return `${value} was put twice`
    this.#mirror.set(key, event.kv)
    this.#deliveryByValue.set(value, `batch ${this.#batches} revision ${event.kv.modRevision}`)
    return undefined
  }
}

function describe(kv: KeyValue | undefined): string {
  return kv === undefined ? 'nothing' : `${textOf(kv)} (version ${kv.version}, revision ${kv.modRevision})`
}
