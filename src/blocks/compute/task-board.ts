import { keepsTypes } from '../../core/base/exact-json.ts'
import { RunningTask } from './running-task.ts'
import { prefixRange } from '../../core/base/bytes.ts'
import { checkLoss } from '../../core/contracts/check-loss.ts'
import { AlthingError, refusal } from '../../core/contracts/errors.ts'
import type { CallOptions, Operation, Store } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { EndWatch } from '../../core/block/end-watch.ts'
import {
  deleteKey,
  isAbsent,
  putJson,
  readKeys,
  recordIn,
  writtenAt,
} from '../../core/block/key-operations.ts'
import { nameOfSegment, randomId } from '../../core/block/names.ts'
import { boundedJson } from '../../core/messages/bounded-json.ts'
import { currentTraceparent } from '../../core/messages/message.ts'
import { ending, keys, membersOf } from './compute-keys.ts'
import { type EndRecord, type TaskRecord, taskBackoff } from './records.ts'
import { valueDialects } from '../../core/contracts/values.ts'
import { annotate } from '../../core/contracts/tracing.ts'
import { revivedError } from '../../core/retries/stored-error.ts'

export const maxTasks = 100_000
/** The cached count of tasks is read again after this long, or when the limit is reached. */
const countMs = 1_000

/** Adds, cancels and awaits compute tasks in the store. It takes ids in the escaped form that keys use. */
export class TaskBoard {
  readonly #store: Store
  readonly #world: World
  readonly #ends: EndWatch
  #counted: { readonly atMs: number; readonly tasks: Promise<number>; added: number } | undefined

  constructor(store: Store, world: World) {
    this.#store = store
    this.#world = world
    this.#ends = new EndWatch(store, world, { open: keys.tasks, ended: [keys.ended] })
  }

  /** Adds the tasks atomically. Adds none and returns false if one of the ids exists. */
  async add(
    spec: Omit<TaskRecord, 'nonce' | 'atMs'>,
    inputs: ReadonlyMap<string, unknown>,
    options: CallOptions & { readonly id?: string },
  ): Promise<boolean> {
    const world = this.#world
    const hasGivenId = options.id !== undefined
    const parent = RunningTask.current
    // False for the steps of a map-reduce job, which Althing submits itself.
    const isUserTask = spec.job === undefined
    const dialect = isUserTask ? valueDialects.internal : 'internal'
    const record: TaskRecord = {
      ...spec,
      backoff: spec.backoff ?? (isUserTask ? taskBackoff : undefined),
      waitsWhenRefused: isUserTask || undefined,
      keepsDates: dialect.includes('+dates') || undefined,
      keepsTypes: keepsTypes(dialect) || undefined,
      depth: parent && parent.depth + 1,
      nonce: randomId(world),
      atMs: world.clock.wallMs(),
      traceparent: currentTraceparent(),
    }
    const then = [...inputs].flatMap(([id, input]): Operation[] => {
      const value = boundedJson('input', checkLoss('input', input), undefined, dialect)
      // Submitting an id again replaces its dead letter.
      const dropLetter = hasGivenId ? [deleteKey(keys.dead + id)] : []
      return [putJson(keys.tasks + id, record), ...dropLetter, { op: 'put', key: keys.inputs + id, value }]
    })
    await this.#admit(inputs.size)
    const compare = [...inputs.keys()].flatMap((id) => [isAbsent(keys.tasks + id), isAbsent(keys.ended + id)])
    return (await this.#store.txn({ compare, then }, { signal: options.signal })).succeeded
  }

  /** Waits for a task's result. Throws `failed`, `aborted` if it was cancelled, or `not-found`. */
  async result(id: string, signal: AbortSignal): Promise<unknown> {
    annotate({ 'messaging.message.id': id })
    const ended = this.#ends.of(id, signal)
    const kv = await (RunningTask.current?.waitFor(ended) ?? ended)
    if (kv === undefined) throw unknownTask(id)
    const { status, name, result, failure, attempts } = recordIn<EndRecord>(kv)
    if (status === 'completed') return result
    const what = `task ${nameOfSegment(id)} (${name})`
    if (failure === undefined) throw refusal('aborted', `${what} was cancelled`)
    const { reason, message, stack, cause } = failure
    const options = { cause: cause && revivedError(cause), details: { reason, attempts, stack } }
    throw new AlthingError('failed', `${what} failed: ${message}`, options)
  }

  /** Cancels the task, and the rest of its gang if it has one. Resolves to false if it had already ended. */
  async cancel(id: string, options?: CallOptions): Promise<boolean> {
    const store = this.#store
    for (;;) {
      const [kv] = await readKeys(store, [keys.tasks + id], options)
      if (kv === undefined) return false
      const task = recordIn<TaskRecord>(kv)
      const gang = membersOf(id, task).map((member) => keys.tasks + member)
      const members =
        task.gang === undefined
          ? [kv]
          : (await readKeys(store, gang, options)).filter((each) => each !== undefined)
      if (members.length === 0) return false
      const end = { status: 'cancelled', atMs: this.#world.clock.wallMs() } as const
      const compare = members.map(({ key, modRevision }) => writtenAt(key, modRevision))
      const then = members.flatMap((member) =>
        ending(member.key.slice(keys.tasks.length), recordIn(member), end),
      )
      if ((await store.txn({ compare, then }, options)).succeeded) return true
    }
  }

  /** Throws `overloaded` if `count` more tasks would exceed the pool's limit. */
  async #admit(count: number): Promise<void> {
    const atMs = this.#world.clock.monotonicMs()
    if (this.#counted === undefined || atMs - this.#counted.atMs > countMs) {
      const tasks = this.#store
        .range({ ...prefixRange(keys.tasks), countOnly: true })
        .then((reply) => reply.count)
      this.#counted = { atMs, tasks, added: 0 }
    }
    const counted = this.#counted
    try {
      if ((await counted.tasks) + counted.added + count > maxTasks)
        throw refusal(
          'overloaded',
          `${maxTasks} tasks are waiting or running; wait for some to end, or add workers`,
        )
      counted.added += count
    } catch (error) {
      this.#counted = undefined
      throw error
    }
  }
}

export function unknownTask(id: string): AlthingError {
  return refusal(
    'not-found',
    `there is no task ${nameOfSegment(id)}: it was never submitted, or its result has expired`,
  )
}
