import type { reject, SagaHandle, TransactionService } from 'althing/transactions'
import type { Store } from '../../src/core/contracts/store.ts'
import type { World } from '../../src/core/contracts/world.ts'
import { SeededRandom } from '../../src/testing/world/seeded-random.ts'
import { CrashingJobs } from './crashing-jobs.ts'
import { Interpreter } from './interpreter.ts'
import { Ledger } from './ledger.ts'
import { type Flow, lastRelease, type Program, ProgramGenerator } from './program.ts'
import { VirtualLoop } from './virtual-loop.ts'

/** The exports under test, from this checkout or from an earlier release. */
export interface Build {
  /** It lacks `erase`, `maxOutage` and `abortOnCancel`. */
  readonly isEarlier?: boolean
  openLocalStore(options: { readonly world: World }): Promise<Store>
  readonly TransactionService: typeof TransactionService
  readonly reject: typeof reject
}

const endedPrefix = '/althing/transactions/ended/flow/'
const horizonMs = 200_000

/** Generates the program of this seed, runs it and checks its ledger. A worker of the `earlier` release takes half of the first jobs. */
export async function runProgram(
  build: Build,
  seed: number,
  earlier?: Build,
): Promise<{ readonly program: Program; readonly ledger: Ledger }> {
  const random = new SeededRandom(seed)
  const loop = new VirtualLoop(random)
  const isCurrent = earlier === undefined && build.isEarlier !== true
  const program = {
    ...new ProgramGenerator(random).program(),
    ...(!isCurrent && { abortOnCancel: false, outageAt: undefined }),
  }
  const world = {
    clock: loop,
    timers: loop,
    random,
    logger: { log: () => {} },
    isSimulated: true,
    maxOutageMs: program.outageAt && 30_000,
  } as unknown as World
  const store = await loop.run(build.openLocalStore({ world }))
  // This store outlives every worker.
  Object.defineProperty(store, 'capabilities', { value: { ...store.capabilities, durability: 'disk' } })
  const scene = new Scene(earlier === undefined ? [build] : [build, earlier], { store, world }, loop, program)
  await loop.run(scene.play())
  scene.ledger.check()
  if (isCurrent && scene.ledger.violations.length === 0) await loop.run(scene.erase(store))
  return { program, ledger: scene.ledger }
}

class Scene {
  readonly ledger = new Ledger()
  readonly #loop: VirtualLoop
  readonly #program: Program
  readonly #jobs: CrashingJobs
  readonly #handle: SagaHandle<string, string>
  #release = 1

  constructor(
    builds: readonly Build[],
    parts: { readonly store: Store; readonly world: World },
    loop: VirtualLoop,
    program: Program,
  ) {
    const { ledger } = this
    const flows = new Map<string, Flow>([['root', program]])
    this.#loop = loop
    this.#program = program
    this.#jobs = new CrashingJobs(parts.store, loop, parts.world.random, {
      crashes: program.crashes,
      outageAt: program.outageAt,
      onGiveUp: () => ledger.violations.push({ rule: 'an outage ends no task', detail: '' }),
      onCrash: () => ledger.crash(),
      onCommit: async ({ then }) => {
        const end = then.find(({ op, key }) => op === 'put' && key.startsWith(endedPrefix))
        if (end !== undefined) ledger.ended(await this.#handle.history(end.key.slice(endedPrefix.length)))
      },
    })
    const handles = builds.map((build) => {
      const handle: SagaHandle<string, string> = new build.TransactionService(parts, this.#jobs).saga(
        'flow',
        (saga, name: string) => {
          const deployment = { ledger, loop, flows, handle, release: this.#release, reject: build.reject }
          // Earlier releases lack the option.
          const compensateLosers = program.compensateLosers && builds.length === 1
          return new Interpreter(saga, { ...deployment, compensateLosers }).run(flows.get(name) ?? program)
        },
        program.abortOnCancel ? { abortOnCancel: true } : {},
      )
      return handle
    })
    this.#handle = handles[0] as SagaHandle<string, string>
  }

  async play(): Promise<void> {
    const [{ ledger }, loop, { events, timeout }] = [this, this.#loop, this.#program]
    await this.#handle.start('root', { id: 'root', timeout })
    await Promise.all(
      events.map(({ atMs, type }, i) => loop.sleep(atMs).then(() => this.#happen(type, `event ${i}`))),
    )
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

  /** Without a second run, every workflow descends from the root. */
  async erase(store: Store): Promise<void> {
    if (this.ledger.acceptedSignals.length > 0) return
    await this.#handle.erase('root')
    const { kvs } = await store.range({ key: '/althing/transactions/', end: '/althing/transactions0' })
    for (const { key } of kvs)
      if (/^\/\w+\/\w+\/(open|ended|history|mail|attachments|index)\//.test(key))
        this.ledger.violations.push({ rule: 'an erasure leaves no data', detail: key })
  }

  async #happen(type: Program['events'][number]['type'], value: string): Promise<unknown> {
    if (type === 'signal')
      return (await this.#handle.signal('root', 'event', value)) && this.ledger.plainSignals.push(value)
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
