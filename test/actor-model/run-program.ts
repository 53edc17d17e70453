import type { ActorHost, ActorService } from '../../src/blocks/actors/index.ts'
import { clientOn } from '../../src/blocks/althing.ts'
import { ifError } from '../../src/core/contracts/errors.ts'
import type { Store } from '../../src/core/contracts/store.ts'
import type { World } from '../../src/core/contracts/world.ts'
import type { SimulatedProcess, Simulation } from '../../src/testing/world/index.ts'
import { distantStore, sleep } from './distant-store.ts'
import { openWorkers } from './interpreter.ts'
import { Ledger, type Reply, type Stop } from './ledger.ts'
import { type Action, outageMs, type Program, ProgramGenerator, type Work } from './program.ts'

/** The exports under test, from the sources or from a build. */
export interface Build {
  openLocalStore(options: { readonly world: World }): Promise<Store>
  readonly ActorService: typeof ActorService
  readonly Simulation: typeof Simulation
}

type Workers = ReturnType<typeof openWorkers>

interface Machine {
  readonly process: SimulatedProcess
  readonly host: Promise<ActorHost>
}

const horizonMs = 60_000
const nameOf = ({ input }: { input: string }): string => /w\d+/.exec(input)?.[0] ?? input
const messageOf = (error: unknown): string => (error as Error).message

/** Generates the program of this seed, runs it and checks its ledger. */
export async function runProgram(build: Build, seed: number): Promise<{ program: Program; ledger: Ledger }> {
  const simulation = new build.Simulation({ seed, logCapacity: 0 })
  const program = new ProgramGenerator(simulation.random('program')).program()
  const ledger = new Ledger(program)
  let isOver = false
  simulation.process('client', async (world) => {
    const stores = [await build.openLocalStore({ world })]
    if (program.steps.some(({ type }) => type === 'move')) stores.push(await build.openLocalStore({ world }))
    await new Scene({ build, simulation, program, ledger, world, stores }).play()
    isOver = true
  })
  await simulation.runUntil(() => isOver || simulation.nowMs > horizonMs)
  ledger.expect(
    isOver,
    'all work ends',
    program.steps.map(({ type }) => type),
  )
  if (isOver) ledger.check()
  return { program, ledger }
}

interface Setting {
  readonly build: Build
  readonly simulation: Simulation
  readonly program: Program
  readonly ledger: Ledger
  /** Of the client, which is never killed. */
  readonly world: World
  /** The main store, and another home if the program moves. */
  readonly stores: readonly Store[]
}

class Scene {
  readonly #setting: Setting
  readonly #workers: Workers
  /** The hosts that are not stopping, oldest first. */
  readonly #machines: Machine[] = []
  readonly #onTxn = new Map<string, () => void>()
  #isAway = false

  constructor(setting: Setting) {
    this.#setting = setting
    this.#workers = this.#open('client', setting.world)
  }

  async play(): Promise<void> {
    const { program, ledger, world } = this.#setting
    await this.#join()
    const outage = this.#outage()
    const repairs = program.repairs.map(({ type, atMs }) => sleep(world, atMs).then(() => this.#repair(type)))
    await Promise.all(program.steps.map((step) => sleep(world, step.atMs).then(() => this.#act(step))))
    await Promise.all([outage, ...repairs])
    while (await this.#hasBacklog()) await sleep(world, 300)
    for (const id of new Set(ledger.runs.map(({ work }) => work.actor)))
      ledger.lists.set(id, await this.#workers.call(id, 'done'))
    const letters = await this.#workers.deadLetters()
    ledger.deadLetters = letters.map(nameOf)
    await this.#erase('a')
  }

  async #repair(type: 'replay' | 'drop'): Promise<void> {
    for (const letter of await this.#workers.deadLetters())
      await this.#workers[`${type}DeadLetter`](letter.id).then(
        () => this.#setting.ledger.repaired[type].push(nameOf(letter)),
        ifError('not-found'),
      )
  }

  async #outage(): Promise<void> {
    const { program, world } = this.#setting
    if (program.outageAtMs === undefined) return
    await sleep(world, program.outageAtMs)
    this.#isAway = true
    await sleep(world, outageMs)
    this.#isAway = false
  }

  /** Repeats every keyed call that has succeeded, at this host and at the next. */
  async #erase(actor: string): Promise<void> {
    const { program, ledger } = this.#setting
    const resultOf = ({ name }: Work) => ledger.replies.get(name)?.at(-1)
    const keyed = program.steps.flatMap((step) =>
      step.type === 'start' && step.isKeyed && typeof resultOf(step.work) === 'number' ? [step.work] : [],
    )
    if (keyed.length === 0) return
    for (const change of [() => this.#workers.destroy(actor, { erase: true }), () => this.#deploy()]) {
      await change()
      for (const work of keyed) {
        const reply = await this.#workers.call(work.actor, 'work', work, { key: work.name }).catch(messageOf)
        const isRight = work.actor === actor ? String(reply).includes('was erased') : reply === resultOf(work)
        ledger.expect(isRight, "an erasure takes its own actor's results, and no others", [work.name, reply])
      }
    }
  }

  #open(host: string, given: World): Workers {
    const { build, program, ledger, simulation, stores } = this.#setting
    const isAway = () => this.#isAway && host !== 'client'
    const onTxn = () => this.#onTxn.get(host)?.()
    const [store, home] = stores.map((each) => distantStore(each, given, onTxn, isAway)) as [Store, Store]
    const calm = program.hostsShareMachine ? undefined : 0
    const options = { maxOutage: program.outageAtMs === undefined ? calm : outageMs }
    const engine = { store, world: given }
    const { parts } = clientOn(engine, 'althing', options)
    const { world } = parts
    const service = new build.ActorService({ ...parts, openHome: async () => home })
    return openWorkers(service, program, { host, world, ledger, nowMs: () => simulation.nowMs })
  }

  #act(action: Action): unknown {
    switch (action.type) {
      case 'start':
        return this.#start(action.work, action.isKeyed ? action.work.name : undefined)
      case 'cancel':
      case 'destroy':
        return this.#stop({ ...action, atMs: this.#setting.simulation.nowMs })
      case 'ask':
        return this.#ask(action.path)
      case 'drop':
        return this.#setting.simulation.network.breakConnections('client', undefined, 50)
      case 'join':
        return this.#join()
      case 'deploy':
        return this.#deploy()
      case 'kill':
        return this.#kill(action.afterTxns)
      case 'move':
        return this.#workers.setHomes(['other'])
    }
  }

  async #start(work: Work, key: string | undefined): Promise<void> {
    if (work.via === 'tell') return await this.#workers.tell(work.actor, 'work', work, { key })
    const call = (retry: number): Promise<Reply> =>
      this.#workers.call(work.actor, 'work', { ...work, retry }, { key }).catch(messageOf)
    const replies = [await call(0)]
    if (key !== undefined && replies[0] === 'planned') replies.push(await call(1))
    this.#setting.ledger.replies.set(work.name, replies)
  }

  async #stop(stop: Stop): Promise<void> {
    this.#setting.ledger.stops.push(stop)
    stop.result = await this.#workers[stop.type](stop.actor).catch(messageOf)
  }

  async #ask(path: readonly string[]): Promise<void> {
    const { ledger } = this.#setting
    const reply = await this.#workers.call(path[0] as string, 'ask', path.slice(1)).catch(messageOf)
    const expected = new Set(path).size < path.length ? 'cycle' : 'answered'
    ledger.expect(
      reply.includes(expected) || reply.includes('cancelled'),
      'only a call cycle is refused',
      reply,
    )
  }

  #join(): Promise<ActorHost> {
    const { simulation, program } = this.#setting
    const name = `host${simulation.processes.length}`
    let started: (host: ActorHost) => void
    const host = new Promise<ActorHost>((resolve) => (started = resolve))
    const process = simulation.process(name, async (world) => started(await this.#open(name, world).host()), {
      host: program.hostsShareMachine ? 'hosts' : name,
    })
    this.#machines.push({ process, host })
    return host
  }

  /** Starts a new host, and returns the oldest. */
  async #replace(): Promise<Machine> {
    const oldest = this.#machines.shift() as Machine
    await Promise.all([this.#join(), oldest.host])
    return oldest
  }

  async #deploy(): Promise<void> {
    const { host } = await this.#replace()
    await (await host).close()
  }

  async #kill(afterTxns: number): Promise<void> {
    const { world, ledger } = this.#setting
    const { process } = await this.#replace()
    let left = afterTxns
    const counted = new Promise<void>((resolve) =>
      this.#onTxn.set(process.name, () => --left > 0 || resolve()),
    )
    if (left > 0) await Promise.race([counted, sleep(world, 1_000)])
    ledger.killed.add(process.name)
    process.crash('kill')
  }

  async #hasBacklog(): Promise<boolean> {
    const then = ['mail', 'due', 'outbox', 'relay']
      .map((family) => `/althing/actors/workers/${family}`)
      .map((key) => ({ op: 'range', key: `${key}/`, end: `${key}0`, countOnly: true }) as const)
    const { replies } = await (this.#setting.stores.at(-1) as Store).txn({ then })
    return replies.some((reply) => reply.op === 'range' && reply.count > 0)
  }
}
