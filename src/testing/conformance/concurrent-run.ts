import { type ByteString, prefixEnd } from '../../core/base/bytes.ts'
import { invalidArgument, isAlthingError } from '../../core/contracts/errors.ts'
import type { Store } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import {
  checkLinearizability,
  type LinearizabilityOptions,
  type LinearizabilityResult,
} from '../checkers/linearizability.ts'
import { kvModel } from '../checkers/models/kv.ts'
import { versionedKvModel } from '../checkers/models/versioned-kv.ts'
import { shrinkViolation } from '../checkers/shrink.ts'
import type { SequentialModel } from '../checkers/sequential-model.ts'
import { type HistoryEvent } from '../history/event.ts'
import { HistoryRecorder } from '../history/history-recorder.ts'
import type { Operation } from '../history/operation.ts'
import { RecordedCalls } from '../history/recorded-calls.ts'
import { SeededRandom } from '../world/seeded-random.ts'

/** Options for {@link concurrentRun}. */
export interface ConcurrentRunOptions {
  /** Connections to one server, used in rotation. Nothing else may write to it during the run. */
  readonly stores: readonly Store[]
  /** The clock, timers and randomness that the run uses. */
  readonly world: Pick<World, 'clock' | 'timers' | 'random'>
  /** The seed that determines each client's requests, but not their timing. */
  readonly seed: number | string
  /** The number of concurrent clients, each making one call at a time. Default: 8. */
  readonly clients?: number
  /** The number of calls that each client makes. Default: 100. */
  readonly callsPerClient?: number
  /** The number of keys. Fewer keys cause more contention. Default: 4. */
  readonly keys?: number
  /** The timeout of each call, in milliseconds. Default: 5,000. */
  readonly timeoutMs?: number
  /**
   * Runs alongside the clients, such as to inject a fault. They keep calling until it ends, and then make
   * `callsPerClient` more calls.
   */
  readonly during?: () => Promise<void>
}

/** The result of {@link concurrentRun}. */
export interface ConcurrentRunResult {
  /**
   * The result of the linearizability check. It is `ok` only if both recorded histories passed. `unknown`
   * means that the check could not decide, and is not a pass.
   */
  readonly verdict: LinearizabilityResult['verdict']
  /** The number of calls that failed without taking effect. */
  readonly failed: number
  /** The number of calls whose outcome is unknown. */
  readonly unknown: number
  /** The history and result for single-key operations. */
  readonly keys: JudgedHistory
  /** The history and result for multi-key transactions. */
  readonly txns: JudgedHistory
}

export interface JudgedHistory {
  readonly result: LinearizabilityResult
  readonly events: readonly HistoryEvent[]
  /** A small subset of the history that reproduces the violation, if there is one. */
  readonly shortest?: readonly Operation[]
}

/** Lets clients read and write the same few keys at the same time, and checks whether what they saw is linearizable. */
export async function concurrentRun(options: ConcurrentRunOptions): Promise<ConcurrentRunResult> {
  const { stores, world, clients = 8, during } = options
  if (stores.length === 0) throw invalidArgument('stores', stores.length, 'one store or more')
  const run = new Run(options)
  const disturbance = (during?.() ?? Promise.resolve()).finally(() => run.settle())
  await Promise.all([
    disturbance,
    ...Array.from({ length: clients }, (_, i) => run.client(`c${i + 1}`, stores[i % stores.length] as Store)),
  ])
  await run.tidy()
  const limits = { clock: world.clock }
  // The revisions of a sharded store order each key's changes, but not those of different keys.
  const isSharded = stores[0]?.capabilities.sharded === true
  const keys = judge({ ...versionedKvModel(), ...(isSharded && { checkWhole: undefined }) }, run.keys, limits)
  const txns = judge(kvModel(), run.txns, limits)
  const operations = [...run.keys.operations(), ...run.txns.operations()]
  const verdicts = [keys.result.verdict, txns.result.verdict]
  return {
    verdict: (['violation', 'unknown'] as const).find((bad) => verdicts.includes(bad)) ?? 'ok',
    failed: operations.filter(({ outcome }) => outcome === 'fail').length,
    unknown: operations.filter(({ outcome }) => outcome === 'unknown').length,
    keys,
    txns,
  }
}

function judge<State, Op>(
  model: SequentialModel<State, Op>,
  recorder: HistoryRecorder,
  limits: LinearizabilityOptions,
): JudgedHistory {
  const operations = recorder.operations()
  const result = checkLinearizability(model, operations, limits)
  const { events } = recorder
  if (result.verdict !== 'violation') return { result, events }
  return { result, events, shortest: shrinkViolation(model, operations, limits) }
}

/** The keys of the multi-key transactions. */
const sharedNames = ['m1', 'm2', 'm3']

class Run {
  readonly keys: HistoryRecorder
  readonly txns: HistoryRecorder
  readonly #options: ConcurrentRunOptions
  readonly #prefix: ByteString
  #isDisturbanceOver = false
  #eventCount = 0
  #values = 0

  constructor(options: ConcurrentRunOptions) {
    this.#options = options
    this.#prefix = `h${Buffer.from(options.world.random.bytes(6)).toString('hex')}/`
    // One process records all calls, so a counter orders them, more finely than any clock.
    const order = { monotonicMs: () => ++this.#eventCount }
    this.keys = new HistoryRecorder(order)
    this.txns = new HistoryRecorder(order)
  }

  settle(): void {
    this.#isDisturbanceOver = true
  }

  /** Makes random calls. They count towards `callsPerClient` only after `during` has ended. */
  async client(name: string, store: Store): Promise<void> {
    const random = new SeededRandom(this.#options.seed).fork(name)
    const calls = new RecordedCalls({
      store,
      histories: this,
      name,
      prefix: this.#prefix,
      bound: { timeoutMs: this.#options.timeoutMs ?? 5_000 },
      nextValue: () => `v${++this.#values}`,
    })
    const { callsPerClient = 100, keys = 4 } = this.#options
    for (let left = callsPerClient; left > 0;) {
      try {
        await callOnce(calls, random, keys)
      } catch (error) {
        // The history already has the failure, with its outcome.
        if (!isAlthingError(error)) throw error
      }
      if (this.#isDisturbanceOver) left--
    }
  }

  async tidy(): Promise<void> {
    const range = { key: this.#prefix, end: prefixEnd(this.#prefix) ?? null }
    await this.#options.stores[0]?.txn({ then: [{ op: 'delete', ...range }] })
  }
}

async function callOnce(calls: RecordedCalls, random: SeededRandom, keys: number): Promise<unknown> {
  const key = `k${random.integer(1, keys)}`
  const draw = random.float()
  if (draw < 0.35) return calls.get(key)
  if (draw < 0.6) return calls.put(key)
  if (draw < 0.68) return calls.delete(key)
  if (draw < 0.8) {
    const expected = random.chance(0.1) ? 0 : ((await calls.get(key))?.modRevision ?? 0)
    return calls.compareAndPut(key, expected)
  }
  const names = random.shuffle(sharedNames)
  const puts = draw < 0.92 ? names.slice(0, random.integer(1, 2)) : []
  return calls.txn(names.slice(0, random.integer(1, 3)), puts)
}
