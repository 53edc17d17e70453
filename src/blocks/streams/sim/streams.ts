import { prefixRange } from '../../../core/base/bytes.ts'
import { errorText } from '../../../core/base/error-text.ts'
import { pollUntil, settledWithin } from '../../../core/contracts/waiting.ts'
import { TopicService } from '../../topics/topic-service.ts'
import { type Checkpoint, jobKeys, type JobRecord, JobView } from '../jobs/job-records.ts'
import { timeOf } from '../state/state-keys.ts'
import type { StreamJob } from '../stream-job.ts'
import { StreamService } from '../stream-service.ts'
import { allBranches, checkStreamResults, closingMs } from './stream-results.ts'
import type { InvariantViolation } from '../../../testing/invariants/violation.ts'
import {
  clickJob,
  type ClickTopics,
  clickTopics,
  publishClicks,
  publishClosing,
  readHistory,
} from './click-job.ts'
import type { User } from '../../../testing/recipe-simulation/user.ts'
import { Workload, type WorkloadStage } from '../../../testing/recipe-simulation/workload.ts'

/** The second job continues from a savepoint of the first. */
const jobs = ['first', 'second'] as const
const savepoint = 'upgrade'
const folder = 'checkpoints'
const statePrefix = '/althing/streams/state/'
/** Creating a topic fails if the disk has no room for it. */
const noRoom = ['disk-failed']

interface Program {
  readonly user: User
  readonly name: string
  readonly topics: ClickTopics
  readonly streams: StreamService
  close(): Promise<void>
}

function drawPlan({ random: randomOf, configuration }: WorkloadStage) {
  const random = randomOf('streams')
  const requiredBranch = random.pick(allBranches)
  return {
    branches: allBranches.filter((branch) => branch === requiredBranch || random.chance(0.3)),
    readsDirectly: random.chance(0.6),
    partitions: random.pick([1, 2, 2, 3]),
    // Only on the local engine do all users share a disk.
    hasFiles: configuration.engine === 'local' && random.chance(0.5),
    upgradeAtMs: random.chance(0.4) ? random.integer(1_000, configuration.seconds * 700) : undefined,
  }
}

// The simulation of streams. Every user publishes clicks and prices, and joins and leaves one job. In some runs the
// job is stopped at a savepoint, and another continues from there.
export class StreamWorkload extends Workload {
  readonly leavesNothingUnder = jobs.flatMap((name) => [jobKeys(name).members, jobKeys(name).pause])
  readonly counts = { memberships: 0, expulsions: 0, upgrades: 0, events: 0, lateEvents: 0, results: 0 }
  readonly #plan = drawPlan(this.stage)
  #violation: InvariantViolation | undefined
  #names = 0

  async use(user: User): Promise<void> {
    const program = this.#program(user)
    const publishing = async (): Promise<void> => {
      while (!user.isStopping()) {
        const id = `e${++this.#names}`
        await user.succeeded(() => publishClicks(program.topics, user.random, id, user.nowMs()), noRoom)
        await user.pause(user.random.exponential(150 * user.configuration.users))
      }
    }
    const working = () => user.repeat(() => this.#beMember(user))
    await Promise.all([publishing(), working(), this.#expel(user), this.#upgrade(program)])
    await program.close()
  }

  /** Closes all windows, and checks the job's results and the state that it has left. */
  async take(user: User): Promise<void> {
    const program = this.#program(user)
    const { topics, streams } = program
    await user.insisted(() => publishClosing(topics))
    await user.insisted(() => this.#join(program))
    const isPassed = (checkpoint?: Checkpoint): boolean => timeOf(checkpoint?.frontier ?? '') >= closingMs
    while (!this.#checkpoints.every(isPassed)) await user.pause(100)
    const history = await user.insisted(() => readHistory(topics))
    this.#violation = checkStreamResults(history, this.#plan.branches)
    this.counts.events = history.clicks.flat().length + history.prices.flat().length
    this.counts.results = history.results.length
    this.counts.lateEvents = history.results.filter((result) => result.startsWith('late')).length
    if (this.#jobName === 'second') {
      this.counts.upgrades++
      await user.insisted(() => streams.removeSavepoint(savepoint))
      await user.insisted(() => streams.remove('first'))
    }
    await this.#checkState(user)
  }

  override async takeOver(user: User): Promise<void> {
    const program = this.#program(user)
    await user.insisted(() => this.#join(program))
    const hasAll = (view: JobView): boolean =>
      view.instances.every(
        (id) => view.record<{ program: string }>(view.keys.owner(id))?.program === program.name,
      )
    while (!hasAll(this.#view(this.#jobName))) await user.pause(20)
  }

  override judge(): InvariantViolation | undefined {
    return this.#violation
  }

  get #jobName(): (typeof jobs)[number] {
    const [first, second] = jobs
      .map((name) => this.#view(name))
      .map((view) => view.record<JobRecord>(view.keys.job))
    return second !== undefined || first?.isStopped === true ? 'second' : 'first'
  }

  get #checkpoints(): (Checkpoint | undefined)[] {
    const view = this.#view(this.#jobName)
    return view.kvs.has(view.keys.job) ? view.instances.map((id) => view.checkpointOf(id)) : []
  }

  #view(name: string): JobView {
    const keys = jobKeys(name)
    return new JobView(keys, new Map(this.stage.log.model.range(keys.all).kvs.map((kv) => [kv.key, kv])))
  }

  #program(user: User): Program {
    const name = `${user.name}-${++this.#names}`
    const service = new TopicService({ ...user.parts, program: name })
    const streams = new StreamService({ ...user.parts, program: name, topics: service })
    const close = async (): Promise<void> => {
      await streams.close()
      await service.close()
    }
    return { user, name, streams, topics: clickTopics(service), close }
  }

  async #join({ user, name, streams, topics }: Program): Promise<StreamJob> {
    const { random } = user
    const jobName = this.#jobName
    const job = await streams.run(jobName, clickJob(topics, this.#plan), {
      partitions: this.#plan.partitions,
      checkpoints: this.#plan.hasFiles ? `file:${folder}` : 'store',
      commitEvery: random.pick([100, 250, 500]),
      memory: random.pick([500, 4_000, 1_000_000]),
      ttl: user.ttlMs,
      ...(jobName === 'second' && { savepoint }),
    })
    this.counts.memberships++
    job.done.catch((error: unknown) =>
      user.violated('expected-failures', `the job has ended in ${name}: ${errorText(error)}`),
    )
    return job
  }

  /** Joins the job for a while, with services of its own. */
  async #beMember(user: User): Promise<void> {
    const program = this.#program(user)
    const taken = (): number =>
      this.#checkpoints.reduce((sum, each) => sum + (each?.figures.eventsIn ?? 0), 0)
    const before = taken()
    // `conflict` means that the job was stopped just now.
    const job = await user.tried(() => this.#join(program), ['conflict', ...noRoom])
    const stayMs = Math.min(user.random.exponential(5_000), 8_000)
    if (job !== undefined) await settledWithin(user.world, job.done, stayMs)
    await program.close()
    if (taken() > before) this.rounds++
  }

  /** Revokes a member's lease now and then. That member still tries a last commit while others take its instances. */
  async #expel(user: User): Promise<void> {
    while (!user.isStopping()) {
      await user.pause(250)
      const { members } = this.#view(this.#jobName)
      if (members.length < 2 || !user.random.chance(0.1 / user.configuration.users)) continue
      const { lease } = user.random.pick(members)
      if (await user.succeeded(() => user.store.revokeLease(lease), ['lease-not-found']))
        this.counts.expulsions++
    }
  }

  async #upgrade({ user, streams }: Program): Promise<void> {
    const { upgradeAtMs } = this.#plan
    if (upgradeAtMs === undefined) return
    const stop = () => streams.savepoint('first', savepoint, { stop: true, timeoutMs: 4_000 })
    while (this.#jobName === 'first' && !user.isStopping()) {
      if (user.nowMs() >= upgradeAtMs)
        await user.succeeded(stop, ['conflict', 'not-found', 'timeout', 'lost'])
      await user.pause(user.random.exponential(2_000))
    }
  }

  /** Once the last merges are committed, storage must hold exactly the files that the checkpoints name. */
  async #checkState(user: User): Promise<void> {
    let problem = ''
    const isTidy = async (): Promise<boolean> => {
      const stored = await this.#storedRuns(user)
      const view = this.#view(this.#jobName)
      const { id, stages } = view.job
      const named = view.instances.flatMap((instance) => {
        const storage = `${id}-${stages.indexOf(instance.stage)}-${instance.partition}`
        return view.checkpointOf(instance)?.runs.map(({ name }) => `${storage}/${name}`) ?? []
      })
      const stray = stored.filter((run) => !named.includes(run))
      const gone = named.filter((run) => !stored.includes(run))
      problem = `no checkpoint names the runs [${stray.join()}], and [${gone.join()}] are missing`
      return stray.length + gone.length === 0
    }
    if (!(await pollUntil(user.world, isTidy, { everyMs: 200, timeoutMs: 4_000 })))
      user.violated('nothing-left-behind', problem)
  }

  async #storedRuns({ world: { disk } }: User): Promise<string[]> {
    if (!this.#plan.hasFiles) {
      const { kvs } = this.stage.log.model.range(prefixRange(statePrefix))
      return kvs.map(({ key }) => key.slice(statePrefix.length, key.lastIndexOf('/')))
    }
    const runs: string[] = []
    for (const storage of await disk.list(folder))
      for (const file of await disk.list(`${folder}/${storage}`))
        runs.push(`${storage}/${file.replace('.run', '')}`)
    return runs
  }
}
