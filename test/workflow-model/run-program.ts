import { placeOf, type RunRecord } from '../../src/blocks/workflows/model/run-record.ts'
import type { reject, TransactionService } from 'althing/transactions'
import type { Store } from '../../src/core/contracts/store.ts'
import type { Compatibility, World } from '../../src/core/contracts/world.ts'
import { SeededRandom } from '../../src/testing/world/seeded-random.ts'
import { Answers } from './answers.ts'
import { type Client, CrashingJobs } from './crashing-jobs.ts'
import { Interpreter } from './interpreter.ts'
import { Ledger, usersReasons } from './ledger.ts'
import { type Flow, lastRelease, type Program, ProgramGenerator, type Start } from './program.ts'
import { VirtualLoop } from './virtual-loop.ts'
import type { Workflow } from 'althing/workflows'
import type { PostgresPlace } from './postgres-place.ts'
import { dayMs, type Trouble, TroubleGenerator } from './trouble.ts'
import { clientOn } from '../../src/blocks/althing.ts'
import { storedStarters } from '../../src/core/block/pending-starts.ts'
import { newestRelease } from '../../src/core/contracts/compatibility.ts'
import { Operator } from './operator.ts'
import { keptSignalsOf } from '../../src/blocks/workflows/adapters/keys/run-keys.ts'
import { recordIn } from '../../src/core/block/key-operations.ts'

/** The exports under test, from this checkout or from an earlier release. */
export interface Build {
  /** It lacks `erase`, `maxOutage` and `abortOnCancel`. */
  readonly isEarlier?: boolean
  openLocalStore(options: { readonly world: World }): Promise<Store>
  readonly TransactionService: typeof TransactionService
  readonly reject: typeof reject
}

const olderSettings = ['0.4', '0.5', 'mixed', '0.6'] as const

export interface Variant {
  /** A worker of this release takes half of the first jobs. */
  readonly earlier?: Build | undefined
  /** Default: the newest. `mixed`: one worker has the setting 0.5, and another has none. */
  readonly setting?: Compatibility | 'mixed' | undefined
  /** It draws outages, bugs, mixed code and a worker that is cut off. No operator retries the runs that those park. */
  readonly hasTrouble?: boolean
  readonly hasOperator?: boolean
  /** The root's start draws a delay, a priority and tags. Those come from a generator of their own, so a seed keeps its program. */
  readonly hasStartOptions?: boolean
  /** Some of the waits are for tokens, unless an earlier release takes part. */
  readonly hasTokens?: boolean
  /** The store is this server's, with its runs in tables. */
  readonly postgres?: PostgresPlace | undefined
  /** With `postgres`: the runs begin in keys, and the store is upgraded during the program. */
  readonly upgrades?: boolean | undefined
}

/** Half of the seeds have the newest setting, and the others share the older ones. Each comes with and without an operator. */
export function variantOf(seed: number): Variant {
  return {
    setting: seed % 16 < 8 ? newestRelease : olderSettings[(seed >> 1) % olderSettings.length],
    hasOperator: seed % 2 === 0,
    hasTrouble: seed % 2 === 1 && seed % 5 > 0,
    hasStartOptions: true,
    hasTokens: seed % 3 > 0,
  }
}

const endedPrefix = '/althing/transactions/ended/flow/'
const horizonMs = 200_000

/** Generates the program of this seed, runs it and checks its ledger. */
export async function runProgram(
  build: Build,
  seed: number,
  {
    earlier,
    setting = build.isEarlier ? '0.4' : newestRelease,
    hasTrouble = false,
    hasOperator = false,
    hasStartOptions = false,
    hasTokens = false,
    postgres,
    upgrades = false,
  }: Variant = {},
): Promise<{ readonly program: Program; readonly ledger: Ledger }> {
  const random = new SeededRandom(seed)
  const loop = new VirtualLoop(random)
  const isCurrent = earlier === undefined && build.isEarlier !== true
  const plain = {
    ...new ProgramGenerator(random).program(),
    ...(!isCurrent && { abortOnCancel: false, outageAt: undefined }),
  }
  const troubles = new TroubleGenerator(new SeededRandom(seed + 0.9e9))
  const { program, trouble } =
    hasTrouble && isCurrent
      ? troubles.trouble(plain, setting === newestRelease)
      : { program: plain, trouble: undefined }
  const world = worldOf(loop, random)
  const store = await (postgres?.emptyStore(loop, !upgrades) ?? localStore(build, world, loop))
  const mixed = seed % 32 < 16 ? (['0.4', '0.5'] as const) : (['0.5', '0.4'] as const)
  const workers: Worker[] = (setting === 'mixed' ? mixed : trouble ? [setting, setting] : [setting]).map(
    (each) => ({ build, compatibility: each === '0.4' ? undefined : each }),
  )
  if (earlier !== undefined) workers.push({ build: earlier, compatibility: undefined })
  const start = hasStartOptions ? new ProgramGenerator(new SeededRandom(seed + 0.5e9)).start() : {}
  const scene = new Scene(workers, { store, world }, loop, { program, start, trouble }, postgres)
  const answers = hasTokens && isCurrent ? scene.answerTokens(hasOperator) : undefined
  const upgrade = upgrades && postgres?.upgrade({ store, world }, new SeededRandom(seed + 0.7e9))
  try {
    await loop.run(Promise.all([hasOperator ? scene.operate(store, random) : scene.play(), upgrade]))
    answers?.check()
    if (hasOperator) return { program, ledger: scene.ledger }
    await loop.run(scene.checkStart())
    scene.ledger.check()
    if (isCurrent && scene.ledger.violations.length === 0) await loop.run(scene.erase(store))
    return { program, ledger: scene.ledger }
  } finally {
    await postgres?.endProgram()
  }
}

/** As `open` builds them. No actor starts a run here, and the virtual loop could not wait for that module to load. */
export function partsOfClient(
  engine: Parameters<typeof clientOn>[0],
  options: Parameters<typeof clientOn>[2],
): ReturnType<typeof clientOn>['parts'] {
  const { parts } = clientOn(engine, 'althing', options)
  storedStarters.delete(engine.store)
  return parts
}

export function worldOf(loop: VirtualLoop, random: World['random']): World {
  return {
    clock: loop,
    timers: loop,
    random,
    logger: { log: () => {} },
    isSimulated: true,
  } as unknown as World
}

export async function localStore(
  build: Pick<Build, 'openLocalStore'>,
  world: World,
  loop: VirtualLoop,
): Promise<Store> {
  const store = await loop.run(build.openLocalStore({ world }))
  // This store outlives every worker.
  return Object.defineProperty(store, 'capabilities', {
    value: { ...store.capabilities, durability: 'disk' },
  })
}

interface Worker {
  readonly build: Build
  readonly compatibility: Compatibility | undefined
}

class Scene {
  readonly ledger = new Ledger()
  readonly #loop: VirtualLoop
  readonly #program: Program
  readonly #start: Start
  readonly #trouble: Trouble | undefined
  readonly #clients: Client[] = []
  readonly #jobs: CrashingJobs
  readonly #handle: Workflow<string, string>
  readonly #store: Store
  readonly #postgres: PostgresPlace | undefined
  readonly #isOwnRelease: boolean
  readonly #hasOldest: boolean
  readonly #services: TransactionService[] = []
  #answers: Answers | undefined
  #release = 1
  #operator: Operator | undefined

  constructor(
    workers: readonly Worker[],
    parts: { readonly store: Store; readonly world: World },
    loop: VirtualLoop,
    { program, start, trouble }: { program: Program; start: Start; trouble: Trouble | undefined },
    postgres: PostgresPlace | undefined,
  ) {
    const { ledger } = this
    this.#store = parts.store
    this.#postgres = postgres
    const flows = new Map<string, Flow>([['root', program]])
    this.#isOwnRelease = workers.every(({ build }) => build === workers[0]?.build)
    this.#hasOldest = workers.some(({ compatibility }) => compatibility === undefined)
    this.#loop = loop
    this.#program = program
    this.#start = start
    this.#trouble = trouble
    this.#jobs = new CrashingJobs(parts.store, loop, parts.world.random, {
      crashes: program.crashes,
      outageAt: program.outageAt,
      onGiveUp: () => ledger.violations.push({ rule: 'an outage ends no task', detail: '' }),
      onCrash: () => ledger.crash(),
      onJob: ({ path, priority }) => this.#checkPriority(path, priority),
      currentWorkers: workers.filter(({ build }) => build === workers[0]?.build).length,
      onCommit: async ({ then }) => {
        const end = then.find(({ op, key }) => op === 'put' && key.startsWith(endedPrefix))
        if (end === undefined) return
        const record: RunRecord = JSON.parse(Buffer.from((end as { value: Uint8Array }).value).toString())
        await this.#ended(end.key.slice(endedPrefix.length), record)
      },
      onTableCommit: async ({ changes = [] }) => {
        for (const change of changes)
          if (change.do === 'end')
            await this.#ended(placeOf(change.run.path).id, { ...change.run.record, ...change.end })
      },
    })
    const handles = workers.map((worker, index) => {
      const [{ build }, service] = [worker, this.#connect(worker, parts.world)]
      const handle: Workflow<string, string> = service.open(
        'flow',
        (saga, name: string) => {
          if (name === 'root') ledger.hasRootRun = true
          const release = index > 0 && trouble ? trouble.laggingRelease : this.#release
          if (release !== this.#release) ledger.troubles.add('mixed code')
          const deployment = { ledger, loop, flows, handle, release, trouble, reject: build.reject }
          // Earlier releases lack the option.
          const compensateLosers = program.compensateLosers && workers.every((each) => each.build === build)
          return new Interpreter(saga, {
            ...deployment,
            compensateLosers,
            operator: this.#operator,
            answers: this.#answers,
          }).run(flows.get(name) ?? program, name === 'root')
        },
        program.abortOnCancel ? { abortOnCancel: true } : {},
      )
      return handle
    })
    this.#handle = handles[0] as Workflow<string, string>
  }

  /** Its client is built as `open` does, except that the queue is the model's. */
  #connect({ build, compatibility }: Worker, world: World): TransactionService {
    const client = { isCutOff: false }
    const { store, jobs } = this.#jobs.reachedBy(client)
    const maxOutage = compatibility === undefined && this.#program.outageAt ? '30s' : undefined
    const parts = build.isEarlier
      ? { store, world: { ...world, compatibility } }
      : partsOfClient({ store, world }, { compatibility, maxOutage })
    const service = new build.TransactionService(parts, jobs)
    this.#clients.push(client)
    this.#services.push(service)
    return service
  }

  answerTokens(hasOperator: boolean): Answers {
    const service = this.#services[0] as TransactionService
    return (this.#answers = new Answers(this.ledger, this.#loop, {
      handle: this.#handle,
      resolve: (token, value) => service.resolveToken(token, value),
      isUndisturbed: !hasOperator && this.#program.events.every(({ type }) => type !== 'signalWithStart'),
    }))
  }

  async #ended(id: string, record: RunRecord): Promise<void> {
    const history = await this.#handle.history(id)
    if (record.defaults === '0.5' && record.state === 'aborted' && record.cause !== undefined) {
      const { kvs } = await this.#store.range(keptSignalsOf(record))
      const inTables = (await this.#postgres?.keptSignals(id)) ?? []
      this.ledger.keptSignals.set(
        history,
        [...kvs.map((kv) => recordIn<{ value: string }>(kv)), ...inTables].map(({ value }) =>
          JSON.parse(value),
        ),
      )
    }
    this.ledger.ended(history)
    this.#operator?.ended(history)
  }

  async play(): Promise<void> {
    const [{ ledger }, loop, { events }] = [this, this.#loop, this.#program]
    await this.#startRoot()
    if (this.#trouble?.cut) void this.#cutOff(this.#trouble.cut)
    await Promise.all(
      events.map(({ atMs, type }, i) => loop.sleep(atMs).then(() => this.#happen(type, `event ${i}`))),
    )
    if (this.#trouble) return await this.#outlast(this.#trouble)
    while (loop.monotonicMs() < horizonMs) {
      await loop.sleep(2_000)
      const open = [...ledger.current].filter(([, { end }]) => end === undefined)
      if (open.length + ledger.running === 0 && this.#jobs.isEmpty) return
      // An operator deploys the fixes, and retries what is parked.
      this.#release = lastRelease
      this.#jobs.keepFirstWorker()
      for (const [id] of open)
        if ((await this.#handle.status(id)).parked !== undefined) await this.#handle.retry(id)
    }
  }

  async #cutOff({ atMs, forMs }: NonNullable<Trouble['cut']>): Promise<void> {
    await this.#loop.sleep(atMs)
    this.ledger.wasCut = true
    await this.#jobs.cutOff(this.#clients[1] as Client, forMs)
  }

  /** The fix is deployed and the provider comes back. Only the oldest setting, and a race that lacked a compensation, need a retry. */
  async #outlast({ fixMs }: Trouble): Promise<void> {
    const [{ ledger }, loop] = [this, this.#loop]
    await loop.sleep(fixMs)
    this.#release = lastRelease
    this.#jobs.keepFirstWorker()
    while (loop.monotonicMs() < 6 * dayMs) {
      await loop.sleep(Math.max(2_000, loop.monotonicMs() / 4))
      const open = [...ledger.current].filter(([, { end }]) => end === undefined)
      if (open.length + ledger.running === 0 && this.#jobs.isEmpty) return
      for (const [id] of open) {
        const { state, parked = '' } = await this.#handle.status(id)
        const lackedCode = state === 'running' && parked.includes('dropped its compensate function')
        if (this.#hasOldest || lackedCode) await this.#handle.retry(id)
      }
    }
  }

  async operate(store: Store, random: World['random']): Promise<void> {
    const [{ ledger }, loop, handle, { events }] = [this, this.#loop, this.#handle, this.#program]
    const operator = new Operator(handle, ledger, loop, random)
    this.#operator = operator
    await this.#startRoot('owner')
    const others = events.filter(({ type }) => type !== 'signalWithStart')
    await Promise.all([
      operator.meddle(),
      ...others.map(({ atMs, type }) => loop.sleep(atMs).then(() => this.#happen(type, 'event'))),
    ])
    await this.#settle()
    if (await operator.repair()) {
      await this.#settle()
      const { state, error = '' } = await handle.status('root')
      ledger.actions.add(`resumed and ${state}`)
      // Another failure may have come while the function was cleaning up after the first.
      if (error.endsWith('declined') && (await operator.repair())) await this.#settle()
      const last = await handle.status('root')
      ledger.expect(
        last.error?.endsWith('declined') !== true,
        'a resume repeats the step that failed',
        `${last.error}`,
      )
    }
    for (const id of ledger.current.keys()) ledger.checkOperated(id, await handle.history(id))
    await operator.checkOwner(store)
    await this.checkStart()
  }

  async #startRoot(onEnd?: string): Promise<void> {
    const [{ at, ...start }, nowMs] = [this.#start, this.#loop.wallMs()]
    this.ledger.dueMs = nowMs + (start.delay ?? at ?? 0)
    const options = {
      ...start,
      timeout: this.#program.timeout,
      ...(at !== undefined && { at: new Date(nowMs + at) }),
    }
    await this.#handle.start('root', { id: 'root', ...options, ...(onEnd && { onEnd }) })
  }

  /** A signal may start later runs under the root's id, without its options. An earlier release knows no priority. */
  #checkPriority(path: string, priority: number | undefined): void {
    if (this.#isOwnRelease && this.#program.events.every(({ type }) => type !== 'signalWithStart'))
      this.ledger.expect(priority === this.#start.priority, "every job has its run's priority", path)
  }

  async checkStart(): Promise<void> {
    const { ledger } = this
    const { endMs, error = '', input, tags } = await this.#handle.history('root')
    const isStopped = /cancelled|an operator/.test(error)
    ledger.expect(endMs !== undefined && (ledger.hasRootRun || isStopped), 'every run begins', error)
    if (input !== 'root') return
    ledger.expect(
      isStopped || (endMs ?? 0) >= ledger.dueMs,
      'only a caller ends a run before its time',
      error,
    )
    if (this.#isOwnRelease)
      ledger.expect(String(tags) === String(this.#start.tags), 'a run keeps its tags', String(tags))
  }

  async #settle(): Promise<void> {
    for (let waitedMs = 0; waitedMs < horizonMs; waitedMs += 2_000) {
      await this.#loop.sleep(2_000)
      this.#release = lastRelease
      for (const id of this.ledger.current.keys()) {
        const { parked, decision } = await this.#handle.status(id)
        // A restart keeps the point of no return, so a failure that no fix cures would park the run for ever.
        const isHopeless = decision === 'commit' && waitedMs > 10_000 && usersReasons.test(parked ?? '')
        if (isHopeless) await this.#handle.cancel(id, { force: true })
        else if (parked?.includes('ran after the failure') === true) await this.#handle.skip(id)
        else if (parked !== undefined) await this.#handle.retry(id)
      }
      if (this.ledger.running === 0 && this.#jobs.isEmpty) return
    }
  }

  /** Without a second run, every workflow descends from the root. */
  async erase(store: Store): Promise<void> {
    if (this.ledger.acceptedSignals.length > 0) return
    await this.#handle.erase('root')
    const { kvs } = await store.range({ key: '/althing/transactions/', end: '/althing/transactions0' })
    for (const { key } of kvs)
      if (/^\/\w+\/\w+\/(open|ended|history|replies\/keys|mail|attachments|index)\//.test(key))
        this.ledger.violations.push({ rule: 'an erasure leaves no data', detail: key })
    for (const detail of (await this.#postgres?.tablesWithRuns()) ?? [])
      this.ledger.violations.push({ rule: 'an erasure leaves no data', detail })
  }

  async #happen(type: Program['events'][number]['type'], value: string): Promise<unknown> {
    if (type === 'signal')
      return (await this.#handle.signal('root', 'event', value)) && this.ledger.plainSignals.push(value)
    this.ledger.wasCancelled ||= type === 'cancel'
    if (type === 'cancel') return await this.#handle.cancel('root')
    if (type === 'crash') return this.#jobs.crash()
    if (type === 'signalWithStart')
      return await this.#handle.signalWithStart('root', 'event', value, { input: value }).then(
        () => this.ledger.acceptedSignals.push(value),
        (error: { code: string }) => error.code === 'conflict' || Promise.reject(error),
      )
    if (type !== 'drain') this.#release = type === 'deploy' ? lastRelease : 0
    return await this.#jobs.drain()
  }
}
