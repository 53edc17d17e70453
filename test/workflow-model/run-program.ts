import { endedRecord, placeOf, type RunRecord } from '../../src/blocks/workflows/model/run-record.ts'
import { passOf } from '../../src/blocks/workflows/engine/function-pass.ts'
import type { reject, TransactionService } from 'althing/transactions'
import type { Store } from '../../src/core/contracts/store.ts'
import type { World } from '../../src/core/contracts/world.ts'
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
import { openedStores } from '../../src/core/block/opened-store.ts'
import { Operator } from './operator.ts'
import { keptSignalsOf } from '../../src/blocks/workflows/adapters/keys/run-keys.ts'
import { recordIn } from '../../src/core/block/key-operations.ts'
import { type FlatRun, fromFlatRun } from '../../src/blocks/workflows/model/flat-run.ts'

/** The exports under test, from this checkout or from the previous release. */
export interface Build {
  readonly isPrevious?: boolean
  openLocalStore(options: { readonly world: World }): Promise<Store>
  readonly TransactionService: typeof TransactionService
  readonly reject: typeof reject
}

export interface Variant {
  /** A worker of this build takes half of the first jobs. The seed picks its `compatibility` setting. */
  readonly previous?: Build | undefined
  /** A second worker takes half of the first jobs. With `hasTrouble` there always is one. */
  readonly hasTwoWorkers?: boolean
  /** It draws outages, bugs, mixed code and a worker that is cut off. No operator retries the runs that those park. */
  readonly hasTrouble?: boolean
  readonly hasOperator?: boolean
  /** The root's start draws a delay, a priority and tags. Those come from a generator of their own, so a seed keeps its program. */
  readonly hasStartOptions?: boolean
  /** Some of the waits are for tokens. */
  readonly hasTokens?: boolean
  /** The store is this server's, with its runs in tables. */
  readonly postgres?: PostgresPlace | undefined
  /** With `postgres`: the runs begin in keys, and the store is upgraded during the program. */
  readonly upgrades?: boolean | undefined
}

/** Half of the seeds have an operator. */
export function variantOf(seed: number): Variant {
  return {
    hasTwoWorkers: seed % 8 < 2,
    hasOperator: seed % 2 === 0,
    hasTrouble: seed % 2 === 1 && seed % 5 > 0,
    hasStartOptions: true,
    hasTokens: seed % 3 > 0,
  }
}

const endedPrefix = '/althing/transactions/ended/flow/'
const previousSettings = ['0.7', undefined, '0.5', '0.6'] as const
const horizonMs = 200_000

/** Generates the program of this seed, runs it and checks its ledger. */
export async function runProgram(
  build: Build,
  seed: number,
  {
    previous,
    hasTwoWorkers = false,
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
  const plain = new ProgramGenerator(random).program()
  const compatibility = previous ? previousSettings[(seed >> 1) % previousSettings.length] : '0.7'
  const troubles = new TroubleGenerator(new SeededRandom(seed + 0.9e9))
  const { program, trouble } = hasTrouble
    ? troubles.trouble(plain, compatibility === '0.7')
    : { program: plain, trouble: undefined }
  const world = worldOf(loop, random)
  const store = await (postgres?.emptyStore(loop, !upgrades) ?? localStore(build, world, loop))
  const workers: Worker[] = [{ build, compatibility: '0.7' }]
  if (previous || trouble || hasTwoWorkers) workers.push({ build: previous ?? build, compatibility })
  const start = hasStartOptions ? new ProgramGenerator(new SeededRandom(seed + 0.5e9)).start() : {}
  const scene = new Scene(workers, { store, world }, loop, { program, start, trouble }, postgres)
  const answers = hasTokens ? scene.answerTokens(hasOperator) : undefined
  const upgrade = upgrades && postgres?.upgrade({ store, world }, new SeededRandom(seed + 0.7e9))
  try {
    await loop.run(Promise.all([hasOperator ? scene.operate(store, random) : scene.play(), upgrade]))
    answers?.check()
    if (hasOperator) return { program, ledger: scene.ledger }
    await loop.run(scene.checkStart())
    scene.ledger.check()
    if (scene.ledger.violations.length === 0) await loop.run(scene.erase(store))
    return { program, ledger: scene.ledger }
  } finally {
    await postgres?.endProgram()
  }
}

/** As `open` builds them. No actor starts a run here, and the virtual loop could not wait for that module to load. */
export function partsOfClient(engine: Parameters<typeof clientOn>[0]): ReturnType<typeof clientOn>['parts'] {
  const { parts } = clientOn(engine, 'althing', {})
  delete openedStores.get(engine.store)?.deliverStoredStarts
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
  /** Only the previous release reads it. */
  readonly compatibility: string | undefined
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
      onCommit: async ({ then }) => {
        const end = then.find(({ op, key }) => op === 'put' && key.startsWith(endedPrefix))
        if (end === undefined) return
        const flat: FlatRun = JSON.parse(Buffer.from((end as { value: Uint8Array }).value).toString())
        await this.#ended(end.key.slice(endedPrefix.length), fromFlatRun(flat))
      },
      onTableCommit: async ({ changes = [] }) => {
        for (const change of changes)
          if (change.do === 'end')
            await this.#ended(placeOf(change.run.path).id, endedRecord(change.run.record, change.end))
      },
    })
    const handles = workers.map((worker, index) => {
      const [{ build }, service] = [worker, this.#connect(worker, parts.world)]
      const releases = new Map<string, number>()
      const handle: Workflow<string, string> = service.open(
        'flow',
        (saga, name: string) => {
          if (name === 'root') ledger.hasRootRun = true
          const deployed = index > 0 && trouble ? trouble.laggingRelease : this.#release
          if (deployed !== this.#release) ledger.troubles.add('mixed code')
          // A trial runs in the process of the execution that asks for it, whose code no deploy changes.
          if (passOf(saga)?.isTrial !== true) releases.set(saga.id, deployed)
          const release = releases.get(saga.id) ?? deployed
          const deployment = { ledger, loop, flows, handle, release, trouble, reject: build.reject }
          return new Interpreter(saga, {
            ...deployment,
            compensateLosers: program.compensateLosers,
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
    const own = partsOfClient({ store, world })
    const parts = build.isPrevious ? { store, world: { ...own.world, compatibility } } : own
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
    if (record.status.state === 'aborted' && record.status.cause !== undefined) {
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

  /** The fix is deployed and the provider comes back. Only the previous release without a setting, and a race that lacked a compensation, need a retry. */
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

  /** A signal may start later runs under the root's id, without its options. */
  #checkPriority(path: string, priority: number | undefined): void {
    if (this.#program.events.every(({ type }) => type !== 'signalWithStart'))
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
