import { keys } from '../compute-keys.ts'
import { ComputeService } from '../compute-service.ts'
import type { TaskContext } from '../workers/perform.ts'
import { untilAborted, untilFired } from '../../../core/contracts/waiting.ts'
import { putJson } from '../../../core/block/key-operations.ts'
import { checkSchedulerRules } from './scheduler-rules.ts'
import type { InvariantViolation } from '../../../testing/invariants/violation.ts'
import type { User } from '../../../testing/recipe-simulation/user.ts'
import { Workload } from '../../../testing/recipe-simulation/workload.ts'

const effects = '/effects/'
const cores = 4
const maxBacklog = 40

/** The base of the block's two simulation workloads. Checks that a task moves to another worker when its own dies. */
export abstract class PoolWorkload extends Workload {
  readonly leavesNothingUnder = [keys.tasks, keys.runs, keys.workers, keys.jobs, keys.inputs, keys.saved]
  /** Allows extra time, since the worker and the scheduler die together. */
  override readonly takeOverMs = this.stage.configuration.ttlMs + 1_000

  async take(user: User): Promise<void> {
    await user.insisted(() => new ComputeService(user).submit('hold', null, { id: 'succession' }))
    await holdTask(user, ({ signal }) => untilFired(signal))
  }

  override async takeOver(user: User): Promise<void> {
    await holdTask(user, () => {})
    await untilIdle(user)
  }
}

/** Each simulated user is a worker, and submits mixed tasks for several tenants. A task commits a write as it ends. */
export class ComputeWorkload extends PoolWorkload {
  readonly counts = { submitted: 0, gangs: 0, begun: 0, resumed: 0, stopped: 0, cancelled: 0 }
  readonly #acknowledged = new Set<string>()
  readonly #preempts = this.stage.random('preempts').chance(0.5)

  async use(user: User): Promise<void> {
    const compute = new ComputeService(user)
    await user.insisted(() =>
      compute.configure({ preempt: this.#preempts, reserveAfter: '1s', localityWait: 200 }),
    )
    let busy = 0
    const work = async (cpu: number, context: TaskContext): Promise<void> => {
      busy += cpu
      const overload = `${user.name} runs tasks for ${busy} of its ${cores} cores`
      if (busy > cores) user.violated('scheduler-rules', overload)
      // Abandon the task at the signal, as a real worker would kill it.
      await untilAborted(this.#runTask(user, context), context.signal).finally(() => (busy -= cpu))
    }
    await compute.work({
      tasks: { work },
      cpu: cores,
      memory: '4GiB',
      name: user.process,
      ttl: user.ttlMs,
    })
    await user.repeat(async () => {
      const backlog = await user.tried(() => user.countKeys(keys.tasks))
      if (backlog !== undefined && backlog < maxBacklog) await this.#submit(user, compute)
    })
    await untilIdle(user)
    await compute.close()
  }

  override judge(): InvariantViolation | undefined {
    return checkSchedulerRules(this.stage.log, {
      acknowledged: this.#acknowledged,
      effects,
      isFair: !this.#preempts,
    })
  }

  async #submit(user: User, compute: ComputeService): Promise<void> {
    const { random } = user
    const isGang = random.chance(0.1)
    const cpu = isGang ? 1 : random.pick([1, 1, 2, cores])
    const options = {
      cpu,
      memory: isGang ? '1GiB' : random.pick(['1GiB', '1GiB', '3GiB']),
      tenant: random.pick(['a', 'a', 'a', 'b', 'c']),
      priority: Number(random.chance(0.1)),
      near: random.chance(0.1) ? { worker: user.process } : undefined,
      speculate: true,
      attempts: 1_000,
    }
    const tasks = await user.tried(async () =>
      isGang ? await compute.gang('work', [1, 1, 1], options) : [await compute.submit('work', cpu, options)],
    )
    if (tasks?.[0] === undefined) return
    const [first] = tasks
    this.counts[isGang ? 'gangs' : 'submitted']++
    if (random.chance(0.05) && (await user.tried(() => first.cancel())) !== false) this.counts.cancelled++
    else for (const { id } of tasks) this.#acknowledged.add(id)
  }

  async #runTask(user: User, context: TaskContext): Promise<void> {
    const { signal, checkpoint, id } = context
    this.counts.begun++
    if (checkpoint.state === undefined) await checkpoint.save('half')
    else this.counts.resumed++
    await user.pause(user.random.chance(0.05) ? 1_500 : user.random.integer(10, 300), signal)
    if (signal.aborted) this.counts.stopped++
    if (user.random.chance(0.1)) throw new Error('simulated random failure of a task')
    context.atEnd([putJson(effects + id, 1)])
    this.rounds++
  }
}

/** Waits until no task or run is left. A stuck task keeps this from returning, which fails the simulation. */
export async function untilIdle(user: User): Promise<void> {
  for (const prefix of [keys.tasks, keys.runs])
    while ((await user.insisted(() => user.countKeys(prefix))) > 0) await user.pause(100)
}

/** Starts a worker, and resolves once it runs the task `hold`. */
function holdTask(user: User, then: (context: TaskContext) => unknown): Promise<void> {
  return new Promise((resolve, reject) => {
    const hold = (_: unknown, context: TaskContext): unknown => {
      resolve()
      return then(context)
    }
    new ComputeService(user).work({ tasks: { hold }, ttl: user.ttlMs }).catch(reject)
  })
}
