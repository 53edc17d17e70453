import { detached } from '../../../core/base/async-context.ts'
import { sharedAbortController } from '../../../core/base/shared-abort.ts'
import { isAlthingError, withOutcome } from '../../../core/contracts/errors.ts'
import type {
  JobCommand,
  JobReply,
  JobStep,
  JobStepReply,
  JobStore,
} from '../../../core/contracts/job-store.ts'
import type { SqlJobStore, SqlJobs } from '../../../core/contracts/sql-jobs.ts'
import type { CallOptions } from '../../../core/contracts/store.ts'
import { isStoreFull } from '../../../core/contracts/store-reserve.ts'
import { untilAborted } from '../../../core/contracts/waiting.ts'
import type { QueueLink } from '../queue-link.ts'
import { fitsOldLayout, OldQueue } from './old-queue.ts'
import { OldRecords } from './old-records.ts'
import { QueueMove } from './queue-move.ts'

const rememberedMax = 10_000

/**
 * Hides the layout of version 0.1.0. A queue stays in it, and its old workers go on, until the first new worker starts. Then it is moved. A queue that is known to
 * be in the new layout costs one lookup for each call.
 */
export class UpgradingJobs implements SqlJobStore {
  readonly sql: SqlJobs
  readonly #jobs: JobStore
  readonly #linkTo: (queue: string) => QueueLink
  readonly #current = new Set<string>()
  /** Of the queues that are being moved, or whose claims must wait for old workers. */
  readonly #moves = new Map<string, QueueMove>()

  /** `linkTo` leads to `jobs` itself. */
  constructor(jobs: SqlJobStore, linkTo: (queue: string) => QueueLink) {
    this.sql = jobs.sql
    this.#jobs = jobs
    this.#linkTo = linkTo
  }

  get atomicJobsMax(): number {
    return this.#jobs.atomicJobsMax
  }

  readonly queues: JobStore['queues'] = (call) => this.#jobs.queues(call)
  readonly isAbsent: JobStore['isAbsent'] = (queue, id) => this.#jobs.isAbsent(queue, id)
  readonly close: JobStore['close'] = () => this.#jobs.close()
  readonly get: JobStore['get'] = (queue, ids, call) =>
    this.#read(
      queue,
      call,
      (old) => old.get(ids),
      () => this.#jobs.get(queue, ids, call),
    )
  readonly list: JobStore['list'] = (queue, query, call) =>
    this.#read(
      queue,
      call,
      (old) => old.list(query),
      () => this.#jobs.list(queue, query, call),
    )
  readonly status: JobStore['status'] = (queue, call) =>
    this.#read(
      queue,
      call,
      (old) => old.status(),
      () => this.#jobs.status(queue, call),
    )

  readonly run: JobStore['run'] = (steps, call) => {
    const isCurrent = steps.every(({ commands }) => commands.every(({ queue }) => this.#current.has(queue)))
    if (!isCurrent) return this.#runOnEither(steps, call)
    return this.#jobs.run(
      this.#moves.size === 0 ? steps : steps.map((step) => this.#withinLimits(step)),
      call,
    )
  }

  async *events(...[queue, options]: Parameters<JobStore['events']>): ReturnType<JobStore['events']> {
    if (await this.#isOld(queue))
      for await (const gap of new OldQueue(this.#records(queue)).gaps(options.signal)) {
        yield gap
        if (!(await this.#isOld(queue))) break
      }
    if (options.signal?.aborted !== true) yield* this.#jobs.events(queue, options)
  }

  readonly listen: JobStore['listen'] = (queue, hear) => {
    const stopped = sharedAbortController()
    const move = this.#moves.get(queue) ?? new QueueMove(this.#records(queue))
    const hasOldKeys = async (): Promise<boolean> => {
      const { hasJobs } = await this.#look(queue)
      if (hasJobs) this.#moves.set(queue, move)
      else this.#moves.delete(queue)
      return hasJobs
    }
    void detached(() => move.follow(stopped.signal, hasOldKeys, () => hear('work')))
    stopped.signal.addEventListener('abort', this.#jobs.listen(queue, hear))
    return () => stopped.abort()
  }

  /** Moves the queue now, for callers that cannot work on the old layout. */
  async upgrade(queue: string, call?: CallOptions): Promise<void> {
    await this.#isOld(queue, call, true)
  }

  async #isOld(queue: string, call: CallOptions = {}, mustMove = false): Promise<boolean> {
    if (this.#current.has(queue)) return false
    try {
      const { hasJobs, hasOldWorkers, hasStandIns, hasBegun, isDone } = await this.#look(queue, call)
      if (isDone ? mustMove && hasStandIns : hasJobs || hasOldWorkers) {
        if (!hasBegun && !mustMove) return true
        const move = this.#moves.get(queue) ?? new QueueMove(this.#records(queue))
        this.#moves.set(queue, move)
        await untilAborted(move.moveAll(), call.signal)
      }
    } catch (error) {
      // The jobs that have moved must run to make room for the rest. A worker moves those as it goes.
      if (!isStoreFull(error)) throw isAlthingError(error) ? withOutcome(error, 'none') : error
    }
    if (this.#current.size >= rememberedMax) this.#current.clear()
    this.#current.add(queue)
    return false
  }

  async #look(queue: string, call?: CallOptions) {
    const old = this.#records(queue)
    const ranges = ['jobs', 'done', 'dead', 'upgrade', 'workers', 'members'].map((kind) => old.range(kind))
    const reads = [...ranges, ...['paused', 'upgrade', 'upgraded'].map((name) => ({ key: old.key(name) }))]
    const { replies } = await old.link.store.txn(
      { then: reads.map((read) => ({ op: 'range', ...read, countOnly: true })) },
      call,
    )
    const [jobs, done, dead, hasStandIns, hasOldWorkers, members, paused, begun, isDone] = replies.map(
      (reply) => reply.op === 'range' && reply.count > 0,
    )
    return {
      hasJobs: [jobs, done, dead, hasStandIns, paused].includes(true),
      hasOldWorkers,
      hasStandIns,
      hasBegun: begun || members,
      isDone,
    }
  }

  #records(queue: string): OldRecords {
    return new OldRecords(this.#linkTo(queue))
  }

  /** An answer from the old layout counts only if no move has begun meanwhile. */
  async #read<T>(
    queue: string,
    call: CallOptions | undefined,
    fromOld: (old: OldQueue) => Promise<T>,
    fromNew: () => Promise<T>,
  ): Promise<T> {
    if (!(await this.#isOld(queue, call))) return await fromNew()
    const answer = await untilAborted(fromOld(new OldQueue(this.#records(queue))), call?.signal)
    return (await this.#isOld(queue, call)) ? answer : await fromNew()
  }

  async #runOnEither(steps: readonly JobStep[], call?: CallOptions): Promise<readonly JobStepReply[]> {
    const commands = steps.flatMap((step) => step.commands)
    const queues = [...new Set(commands.map(({ queue }) => queue))]
    const mustMove = queues.length > 1 || !commands.every(fitsOldLayout)
    const areOld = await Promise.all(queues.map((queue) => this.#isOld(queue, call, mustMove)))
    if (!areOld.includes(true))
      return await this.#jobs.run(
        steps.map((step) => this.#withinLimits(step)),
        call,
      )
    const replies: JobStepReply[] = []
    for (const step of steps)
      replies.push(
        await this.#runOnOld(queues[0] as string, step, call).catch(
          (error: unknown) => ({ refused: 'error', error: error as Error }) as const,
        ),
      )
    return replies
  }

  /** The old layout orders jobs by their transactions, so each gets its own unless the step is atomic. */
  async #runOnOld(queue: string, step: JobStep, call?: CallOptions): Promise<JobStepReply> {
    const old = new OldQueue(this.#records(queue))
    const commit = async (part: JobStep): Promise<JobStepReply> => {
      do {
        const reply = await old.run(part, call)
        if (reply !== undefined && reply.refused !== 'job') return reply
        if (reply !== undefined && (await this.#isOld(queue, call))) return reply
      } while (await this.#isOld(queue, call))
      return (await this.#jobs.run([part], call))[0] as JobStepReply
    }
    if (step.isAtomic === true || step.txn !== undefined) return await commit(step)
    const replies: JobReply[] = []
    let { unlessKeysIn } = step
    for (const command of step.commands) {
      const parts: JobReply[] = []
      for (const single of singly(command)) {
        const reply = await commit({ commands: [single], unlessKeysIn })
        if (reply.refused !== undefined) return reply
        parts.push(...reply.replies)
        unlessKeysIn = undefined
      }
      replies.push(joined(command, parts))
    }
    return { replies }
  }

  #withinLimits(step: JobStep): JobStep {
    const limited = (command: JobCommand): JobCommand =>
      command.type === 'claim' && this.#moves.get(command.queue)?.holdsClaims === true
        ? { ...command, most: 0 }
        : command
    return { ...step, commands: step.commands.map(limited) }
  }
}

function singly(command: JobCommand): JobCommand[] {
  if (command.type === 'add') return command.jobs.map((job) => ({ ...command, jobs: [job] }))
  return command.type === 'change'
    ? command.changes.map((change) => ({ ...command, changes: [change] }))
    : [command]
}

function joined({ type }: JobCommand, parts: readonly JobReply[]): JobReply {
  if (type === 'add') return { type, ids: parts.flatMap((part) => (part.type === type ? part.ids : [])) }
  return type === 'change'
    ? { type, versions: parts.flatMap((part) => (part.type === type ? part.versions : [])) }
    : (parts[0] as JobReply)
}
