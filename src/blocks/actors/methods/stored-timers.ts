import { exactJson } from '../../../core/base/exact-json.ts'
import { jsonBytes } from '../../../core/base/json-bytes.ts'
import { checkedName } from '../../../core/block/names.ts'
import { checkLoss } from '../../../core/contracts/check-loss.ts'
import { durationArgument } from '../../../core/contracts/duration-argument.ts'
import { invalidArgument, refusal } from '../../../core/contracts/errors.ts'
import { assertKnownOptions } from '../../../core/contracts/known-options.ts'
import { valueDialects } from '../../../core/contracts/values.ts'
import { sortable } from '../actor-keys.ts'
import type { ActorTimer, ActorTimers, ActorTimerSchedule } from '../collection-types.ts'
import type { Write } from '../storage/write.ts'
import { copyOf } from '../wire.ts'
import { checkedValue, type Draft, type Pending } from './draft.ts'

interface TimersRecord {
  /** The last segment of the actor's key in the index, under `due/`. */
  readonly due: string
  readonly timers: readonly ActorTimer[]
}

const maxTimers = 1_000
const maxDateMs = 8.64e15

// An actor's timers, as one method sees them. One record holds them all, and the partition's index has one key for
// the earliest. Hosts read only the index.
export class StoredTimers implements ActorTimers, Pending {
  readonly recordKey: string
  readonly #draft: Draft
  readonly #changes = new Map<string, ActorTimer | undefined>()
  #isCleared = false

  private constructor(draft: Draft) {
    this.#draft = draft
    this.recordKey = draft.silo.kind.keys.of('timers', draft.actor.partition.index, draft.actor.id)
  }

  static of(draft: Draft): StoredTimers {
    return draft.handle('timers', () => new StoredTimers(draft))
  }

  set(name: string, schedule: ActorTimerSchedule): void {
    checkedName('name', name)
    const { kind, world } = this.#draft.silo
    const { method = name, input, after, at, every } = schedule ?? {}
    const delay = after ?? every
    const expected = "an object with 'after', 'at' or 'every', but not both 'after' and 'at'"
    const isValid = at === undefined ? delay !== undefined : after === undefined
    if (!isValid) throw invalidArgument('schedule', schedule, expected)
    assertKnownOptions(schedule, ['method', 'input', 'after', 'at', 'every'])
    kind.assertInput(method, input)
    checkLoss('input', input)
    const everyMs = every === undefined ? undefined : Math.ceil(durationArgument('every', every, 100))
    const atMs = Math.ceil(Number(at ?? world.clock.wallMs() + durationArgument('after', delay ?? 0)))
    if (!(atMs >= 0 && atMs <= maxDateMs))
      throw invalidArgument('at', at ?? atMs, 'a valid Date, or milliseconds since 1970')
    this.replace(name, { name, method, input: copyOf('input', input), atMs, everyMs })
  }

  cancel(name: string): void {
    this.replace(checkedName('name', name), undefined)
  }

  async list(): Promise<ActorTimer[]> {
    // Copy each timer, because the record may be cached.
    return this.#merged(await this.#draft.record(this.recordKey)).map(
      (timer) => copyOf('input', timer) as ActorTimer,
    )
  }

  replace(name: string, timer: ActorTimer | undefined): void {
    this.reindex()
    this.#changes.set(name, timer)
  }

  clear(): void {
    this.reindex()
    this.#changes.clear()
    this.#isCleared = true
  }

  /** Gives the actor a new key in the index when this method commits. */
  reindex(): void {
    this.#draft.owner.change('a timer')
    this.#draft.pending.add(this)
  }

  apply(stored: unknown, write: Write): void {
    const { actor, silo } = this.#draft
    const dueKey = ({ due }: TimersRecord): string => silo.kind.keys.of('due', actor.partition.index, due)
    const timers = this.#merged(stored)
    if (timers.length > maxTimers)
      throw refusal(
        'too-large',
        `the actor '${actor.id}' would have ${timers.length} timers, but at most ${maxTimers} are allowed`,
      )
    const record = timers[0] && { due: `${sortable(timers[0].atMs)}.${silo.nextOrder(actor)}`, timers }
    const json = exactJson(record, valueDialects.internal)
    checkedValue(`the list of timers of the actor '${actor.id}'`, json, silo.limits)
    if (stored !== undefined) write.put(dueKey(stored as TimersRecord), undefined)
    if (record !== undefined) write.put(dueKey(record), jsonBytes({ id: actor.id }))
    this.#draft.putRecord(write, this.recordKey, record)
  }

  #merged(record: unknown): ActorTimer[] {
    const stored = this.#isCleared ? [] : ((record as TimersRecord | undefined)?.timers ?? [])
    return [...stored.filter(({ name }) => !this.#changes.has(name)), ...this.#changes.values()]
      .filter((timer) => timer !== undefined)
      .sort((a, b) => a.atMs - b.atMs)
  }
}
