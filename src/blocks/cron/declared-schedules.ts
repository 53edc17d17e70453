// Keeps stored schedules in line with the running code, for cron and for repeating jobs. Each process declares the
// schedules in its code, on a lease (docs/design/queues-and-cron.md#schedules-follow-the-running-code).
import { withAnySignal } from '../../core/base/any-signal.ts'
import { detached } from '../../core/base/async-context.ts'
import { objectFromBytes } from '../../core/base/json-bytes.ts'
import { putJson } from '../../core/block/key-operations.ts'
import type { LeaseParts } from '../../core/block/store-parts.ts'
import { logStuck, type StuckWork } from '../../core/block/stuck-work.ts'
import { loopFailed } from '../../core/contracts/background-failure.ts'
import { forUpkeep } from '../../core/contracts/beat.ts'
import type { KeyValue } from '../../core/contracts/store.ts'
import { pause, untilAborted } from '../../core/contracts/waiting.ts'
import { onOwnLease } from '../../core/leases/own-lease.ts'

export interface Definition {
  readonly name: string
  /** When the schedule runs, as text, such as `every 5m`. */
  readonly times: string
  /** A hash of the times and all other options. */
  readonly hash: number
  /** For cron: the options that the process has set explicitly. */
  readonly stated?: object | undefined
  /** The declared hash, if `times` and `hash` include the options of other processes. */
  readonly ownHash?: number
}

export interface StoredSchedule extends Definition {
  /** When the next occurrence is due. Absent while it is paused. */
  readonly nextMs?: number | undefined
}

/** The schedules in one process's code. It is stored on the process's lease. */
export interface Declaration {
  readonly program: string
  readonly sinceMs: number
  readonly definitions: readonly Definition[]
  /** True if the process may have other schedules: it has too many to list, or has published no declaration. */
  readonly isPartial?: boolean
}

/** The schedules of cron, or the repeats of one queue. */
export interface Schedules {
  readonly stored: readonly StoredSchedule[]
  readonly declarations: readonly Declaration[]
  /** True once some process has been ready to run these schedules for {@link settleMs}. */
  readonly isServed: boolean
  /** Whether different options are a conflict too. False for repeats, whose data may differ between processes. */
  readonly comparesOptions: boolean
  /** Returns a title, such as `the schedule 'report'`, and the commands that list and remove the schedule. */
  describe(name: string): Readonly<Record<'title' | 'list' | 'remove', string>> & Pick<StuckWork, 'place'>
}

export interface DeclarerParts extends LeaseParts {
  readonly program: string
  readonly key: string
  /** The schedules as a watch shows them. `undefined` until the store has been read. */
  view(): Schedules | undefined
}

/** Replaces the stored definition, if it still has this hash. */
type Reinstate = (storedHash: number) => Promise<unknown>

/** How long a process may take to declare its schedules after it starts. */
export const settleMs = 10_000
const reviewEveryMs = 5_000
const publishGapMs = 1_000
const maxDefinitions = 1_000

/** Publishes this process's definitions, and stores one again if no running process declares the stored version. */
export class Declarer {
  readonly closed: Promise<unknown>
  readonly #parts: DeclarerParts
  readonly #declared = new Map<string, { readonly definition: Definition; readonly reinstate: Reinstate }>()
  #isPartial = false
  #changed = new AbortController()

  constructor(parts: DeclarerParts, signal: AbortSignal) {
    this.#parts = parts
    this.closed = detached(() => Promise.all([this.#publish(signal), this.#review(signal)]))
  }

  declare(definition: Definition, reinstate: Reinstate): void {
    if (this.#declared.size >= maxDefinitions && !this.#declared.has(definition.name)) this.#isPartial = true
    else this.#declared.set(definition.name, { definition, reinstate })
    this.#changed.abort()
  }

  withdraw(name: string): void {
    if (this.#declared.delete(name)) this.#changed.abort()
  }

  #publish(signal: AbortSignal): Promise<void> {
    const { store, world, keeper, program, key } = this.#parts
    const leaseOptions = { world, keeper, ttl: '30s', retryMs: 1_000, what: 'the schedules of this process' }
    return onOwnLease(leaseOptions, signal, async (lease, ended) => {
      for (const sinceMs = world.clock.wallMs(); !ended.aborted;) {
        const changed = (this.#changed = new AbortController()).signal
        const definitions = [...this.#declared.values()].map(({ definition }) => definition)
        const declaration: Declaration = { program, sinceMs, definitions, isPartial: this.#isPartial }
        await untilAborted(store.txn({ then: [putJson(key, declaration, lease.id)] }), signal)
        await pause(forUpkeep(world), publishGapMs, ended)
        await withAnySignal([ended, changed], async (either) => {
          if (!either.aborted) await new Promise((resolve) => either.addEventListener('abort', resolve))
        })
      }
    })
  }

  /**
   * Logs stuck schedules, and replaces outdated definitions. It replaces only what two checks in a row have shown,
   * since a process stores a schedule before it declares it.
   */
  async #review(signal: AbortSignal): Promise<void> {
    const { world } = this.#parts
    let outdated = new Map<string, number>()
    let logged = new Set<string>()
    for (;;) {
      await pause(forUpkeep(world), reviewEveryMs, signal)
      if (signal.aborted) return
      try {
        const view = this.#parts.view()
        if (view === undefined) continue
        const stuck = stuckSchedules(view, world.clock.wallMs())
        for (const each of stuck) if (!logged.has(each.subject)) logStuck(world, each)
        logged = new Set(stuck.map(({ subject }) => subject))
        const previouslyOutdated = outdated
        const outdatedNow = this.#outdated(view)
        outdated = new Map(outdatedNow.map(({ name, hash }) => [name, hash]))
        for (const stored of outdatedNow)
          if (previouslyOutdated.get(stored.name) === stored.hash)
            await untilAborted(this.#reinstate(view, stored), signal)
      } catch (error) {
        await loopFailed(world, signal, 'could not compare the schedules with the code; retrying', error)
      }
    }
  }

  /** The stored definitions that this process should replace. A process with the same times has precedence. */
  #outdated({ stored, declarations }: Schedules): StoredSchedule[] {
    if (declarations.some(({ isPartial }) => isPartial)) return []
    const declared = byName(declarations)
    return stored.filter(({ name, times, hash }) => {
      const live = declared.get(name) ?? []
      const own = live.find(
        (each) => (each.ownHash ?? each.hash) === this.#declared.get(name)?.definition.hash,
      )
      if (own === undefined || live.some((each) => each.hash === hash)) return false
      return own.times === times || live.every((each) => each.times !== times)
    })
  }

  async #reinstate(view: Schedules, { name, times, hash }: StoredSchedule): Promise<void> {
    const own = this.#declared.get(name)
    await own?.reinstate(hash)
    if (own === undefined || own.definition.times === times) return
    const message = `no running process has the stored times of ${view.describe(name).title}; this process's apply again`
    this.#parts.world.logger.log('warn', message, { before: times, after: own.definition.times })
  }
}

/** A cache by the store's own key-value objects, which a watch reuses until their keys change. */
const decoded = new WeakMap<KeyValue, Declaration>()

/** Decodes a declaration. Any other value counts as a process whose schedules are unknown. */
export function declarationIn(kv: KeyValue): Declaration {
  const found = decoded.get(kv) ?? objectFromBytes<Declaration>(kv.value)
  if (!Array.isArray(found?.definitions))
    return { program: '', sinceMs: Infinity, definitions: [], isPartial: true }
  decoded.set(kv, found as Declaration)
  return found as Declaration
}

/** The schedules that running processes define differently, and those that none declares. */
export function stuckSchedules(schedules: Schedules, nowMs: number): StuckWork[] {
  const { stored, declarations, isServed, comparesOptions } = schedules
  const declared = byName(declarations)
  const areAllDeclared = !declarations.some(({ isPartial }) => isPartial)
  return stored.flatMap(({ name, times, nextMs }): StuckWork[] => {
    const live = declared.get(name) ?? []
    const settled = live.filter(({ sinceMs }) => nowMs - sinceMs >= 2 * settleMs)
    const variants = new Map(
      settled.map((descriptions) => [comparesOptions ? descriptions.hash : descriptions.times, descriptions]),
    )
    const isOrphan =
      live.length === 0 &&
      areAllDeclared &&
      nextMs !== undefined &&
      (isServed || nowMs - nextMs > 3 * settleMs)
    if (variants.size < 2 && !isOrphan) return []
    const { title, list, remove, place } = schedules.describe(name)
    if (isOrphan) {
      const advice = 'start the process that has it; if its code is gone, remove it with this command'
      const message = `no running process declares ${title}`
      return [{ subject: `${title} (undeclared)`, message, advice, command: remove, place }]
    }
    const descriptions = [...variants.values()]
      .slice(0, 3)
      .map(({ times, program }) => `${times} in ${program || 'a process'}`)
    const what = settled.every((other) => other.times === times) ? 'options' : 'times'
    const message = `running processes give ${title} different ${what}: ${descriptions.join(', and ')}; in use is ${times}`
    const advice =
      'finish the deploy, and the remaining definition applies; if two services share the name, rename one'
    return [{ subject: `${title} (conflict)`, message, advice, command: list, place }]
  })
}

function byName(declarations: readonly Declaration[]) {
  const all = declarations.flatMap(({ program, sinceMs, definitions }) =>
    definitions.map((each) => ({ ...each, program, sinceMs })),
  )
  return Map.groupBy(all, ({ name }) => name)
}
